# Clusters of natter nodes and nats-servers: see README.md.
#
# Each program runs with the nats-server of Debian 12, and again with each one in NATTER_NATS_SERVERS.
if(NOT NATS_LIBRARY)
    message(STATUS "libnats is missing: the tests with nats-server are not built")
    return()
endif()

# natter_interop_run(<name> SHARDS <count>... LABELS <label>... COMMAND <command> [<argument>...])
#
# Adds interop/<name>/debian/shards_2 and interop/<name>/listed/shards_1: the last and the first <count>.
function(natter_interop_run name)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SHARDS;LABELS;COMMAND")
    foreach(servers debian listed)
        set(labels interop ${arg_LABELS})
        list(GET arg_SHARDS -1 shards)
        if(servers STREQUAL "listed")
            list(APPEND labels slow)
            list(GET arg_SHARDS 0 shards)
        endif()
        set(test interop/${name}/${servers}/shards_${shards})
        natter_add_test(${test} LABELS ${labels}
            COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${servers} ${arg_COMMAND})
        set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT NATTER_SHARDS=${shards})
    endforeach()
endfunction()

# The same program as system/cluster/messages, where all servers are natter nodes.
natter_interop_run(messages SHARDS ${shard_counts} COMMAND $<TARGET_FILE:test_cluster_messages>)

natter_find_tests(programs test_*.c)
foreach(program ${programs})
    string(REGEX REPLACE "^test_(mixed_)?" "" name ${program})
    natter_system_criterion(${program} ${NATS_LIBRARY})
    target_sources(${program} PRIVATE ${CMAKE_SOURCE_DIR}/tests/system/mixed.c fake_peer.c)
    target_link_libraries(${program} PRIVATE natter::jansson)
    natter_interop_run(${name} SHARDS ${shard_counts} COMMAND $<TARGET_FILE:${program}>)
endforeach()
target_link_libraries(test_mixed_tls PRIVATE natter_tls_keys)
target_link_libraries(test_mixed_monitoring PRIVATE natter_tls_keys)
target_link_libraries(test_mixed_leafnodes PRIVATE natter_tls_keys)

set(js ${CMAKE_SOURCE_DIR}/tests/system/js)
set(js_test env NATTER_NODE_DEFAULT=$<TARGET_FILE:natter-node> NATTER_LOOKUPD_PROGRAM=$<TARGET_FILE:natter-lookupd>
    NATTER_CLI=$<TARGET_FILE:natter> ${js}/run)
natter_find_tests(files ${js}/mixed_*.test.js mixed_confirm mixed_resolver)
foreach(file ${files})
    string(REGEX REPLACE "^mixed_" "" name ${file})
    natter_interop_run(${name} SHARDS 2 LABELS clients COMMAND ${js_test} ${file}.test.js)
endforeach()
natter_interop_run(confirm SHARDS 2 LABELS clients slow COMMAND ${js_test} mixed_confirm.test.js)
natter_interop_run(resolver SHARDS 2 LABELS clients slow COMMAND ${js_test} mixed_resolver.test.js)

# These files are system tests, too.
natter_interop_run(operator_imports SHARDS 2 LABELS clients slow COMMAND ${js_test} operator_imports.test.js)
natter_interop_run(redis SHARDS 2 LABELS clients COMMAND ${js_test} redis_cluster.test.js)
natter_interop_run(mqtt_retained SHARDS 2 LABELS clients COMMAND ${js_test} mqtt_retained.test.js)
