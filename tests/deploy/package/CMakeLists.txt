# Installs what this build made. Packages are made from a release, without sanitizers.
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT NATTER_SANITIZE)
    natter_add_test(deploy/package/install LABELS deploy
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/install ${CMAKE_BINARY_DIR})
    natter_add_test(deploy/package/debian LABELS deploy slow TIMEOUT 900
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/debian ${CMAKE_BINARY_DIR})
endif()
