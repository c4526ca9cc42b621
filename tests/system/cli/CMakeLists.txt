# Runs the command line with a real broker (natter-node, or the program in NATTER_NODE) and a fake lookup daemon.
set(node_test ${CMAKE_SOURCE_DIR}/tests/system/node-test)
file(GLOB files CONFIGURE_DEPENDS *.test.js)
foreach(file ${files})
    get_filename_component(name ${file} NAME_WE)
    natter_add_test(system/cli/${name} LABELS system clients COMMAND ${node_test} ${file})
    set_property(TEST system/cli/${name} APPEND PROPERTY ENVIRONMENT NATTER_BIN=$<TARGET_FILE_DIR:natter>)
endforeach()

# Needs a DNS server that does not answer.
natter_add_test(system/cli_silent_dns LABELS system clients network
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/silent_dns ${node_test} ${CMAKE_CURRENT_SOURCE_DIR}/silent_dns.js)
set_property(TEST system/cli_silent_dns APPEND PROPERTY ENVIRONMENT NATTER_BIN=$<TARGET_FILE_DIR:natter>)
