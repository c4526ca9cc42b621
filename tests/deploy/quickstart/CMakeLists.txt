# The README's first command. It always builds the preset "release".
if(CMAKE_BINARY_DIR STREQUAL "${CMAKE_SOURCE_DIR}/build/release")
    natter_add_test(deploy/quickstart LABELS deploy
        COMMAND ${CMAKE_SOURCE_DIR}/tests/tools/own-network ${CMAKE_SOURCE_DIR}/deploy/quickstart --once)
    set_tests_properties(deploy/quickstart PROPERTIES RESOURCE_LOCK build)
endif()
natter_add_test(deploy/quickstart/sudo LABELS deploy slow
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run $<TARGET_FILE_DIR:natter>)
natter_add_test(deploy/quickstart/install LABELS deploy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install)
natter_add_test(deploy/quickstart/toolchain LABELS deploy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/toolchain)
