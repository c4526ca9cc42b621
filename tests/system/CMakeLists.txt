# The real programs over real sockets: see README.md.
#
# Every test runs natter-node with one shard and with two (shard_counts). The environment variable NATTER_NODE
# chooses another program, such as nats-server:
#
#     NATTER_NODE=/usr/sbin/nats-server ctest -L system
find_library(NATS_LIBRARY nats)

# Used by every test program: nodes as child processes, and raw connections.
add_library(natter_test_node STATIC process.c node.c cluster.c wire.c pair.c)
target_link_libraries(natter_test_node PUBLIC natter_flags Threads::Threads
    PRIVATE natter::jansson)
target_compile_definitions(natter_test_node PRIVATE
    NATTER_NODE_DEFAULT="$<TARGET_FILE:natter-node>")
if(NATTER_SANITIZE)
    target_compile_definitions(natter_test_node PUBLIC NATTER_SANITIZED)
endif()
add_dependencies(natter_test_node natter-node)

function(natter_system_program name)
    add_executable(${name} ${ARGN})
    target_link_libraries(${name} PRIVATE natter_test_node)
    set_target_properties(${name} PROPERTIES
        RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endfunction()

function(natter_system_criterion name)
    natter_system_program(${name} ${name}.c)
    target_link_libraries(${name} PRIVATE PkgConfig::CRITERION ${ARGN})
    if(NATTER_SANITIZE MATCHES "thread")
        target_sources(${name} PRIVATE ${CMAKE_SOURCE_DIR}/tests/unit/support/tsan_rand_r.c)
        set_target_properties(${name} PROPERTIES ENABLE_EXPORTS ON)
    endif()
endfunction()

# natter_system_test(<name> LABELS <label>... COMMAND <command> [<argument>...])
#
# One test for each number of shards: system/<name>/shards_1 and so on.
function(natter_system_test name)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "LABELS;COMMAND")
    foreach(shards ${shard_counts})
        set(test system/${name}/shards_${shards})
        natter_add_test(${test} LABELS system ${arg_LABELS} COMMAND ${arg_COMMAND})
        set_property(TEST ${test} APPEND PROPERTY ENVIRONMENT NATTER_SHARDS=${shards})
    endforeach()
endfunction()

# natter_timed_test(<name> COMMAND <command> [<argument>...])
#
# Runs test cases once more as timed/<name>, where their limits on durations count (is_in_time() in process.h).
function(natter_timed_test name)
    if(NOT NATTER_SANITIZE)
        natter_add_test(timed/${name} LABELS timed ${ARGN})
        set_property(TEST timed/${name} APPEND PROPERTY ENVIRONMENT NATTER_SHARDS=2)
        set_property(TEST timed/${name} PROPERTY FAIL_REGULAR_EXPRESSION "Tested: 0 ") # a filter that selects nothing
    endif()
endfunction()

# Scripted conversations: one test for each .talk file.
natter_system_program(talk talk.c talk_script.c talk_pattern.c)
target_link_libraries(talk PRIVATE natter::jansson)
file(GLOB talks CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/tests/conversations/*.talk)
foreach(file ${talks})
    get_filename_component(name ${file} NAME_WE)
    natter_system_test(talk/${name} LABELS talk COMMAND $<TARGET_FILE:talk> ${file})
    file(STRINGS ${file} durations REGEX " ms old$")
    if(durations)
        natter_timed_test(talk/${name} COMMAND $<TARGET_FILE:talk> ${file})
    endif()
endforeach()

# It builds nodes of its own.
if(NOT NATTER_SANITIZE)
    natter_add_test(system/modules LABELS system slow TIMEOUT 1500
        COMMAND env NATTER_TALK=$<TARGET_FILE:talk> ${CMAKE_CURRENT_SOURCE_DIR}/node-test
            ${CMAKE_SOURCE_DIR}/tests/modules/modules.test.js)
endif()

# Typical configuration files for nats-server.
natter_add_test(system/configs LABELS system
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/configs/run $<TARGET_FILE:natter-node>
        ${CMAKE_SOURCE_DIR}/tests/unit/support/make_keys)

natter_system_criterion(test_hostile)
natter_system_test(hostile LABELS hostile
    COMMAND $<TARGET_FILE:test_hostile> --jobs 1)

# Connections that fail to authenticate. The number of shards makes no difference.
natter_system_criterion(test_strangers natter_net natter::mbedtls natter_tls_keys)
target_sources(test_strangers PRIVATE secure.c)
natter_add_test(system/strangers LABELS system hostile
    COMMAND $<TARGET_FILE:test_strangers> --jobs 1)
set_property(TEST system/strangers APPEND PROPERTY ENVIRONMENT NATTER_SHARDS=2)

# TLS with the tools of OpenSSL and GnuTLS.
natter_system_criterion(test_tls_peers natter_net natter::mbedtls natter_tls_keys)
natter_add_test(system/tls_peers LABELS system clients COMMAND $<TARGET_FILE:test_tls_peers>)

natter_system_criterion(test_logging natter::jansson)
natter_system_test(logging COMMAND $<TARGET_FILE:test_logging>)

# Both servers as services of systemd.
natter_system_criterion(test_service)
natter_add_test(system/service/node LABELS system COMMAND $<TARGET_FILE:test_service>)
natter_add_test(system/service/lookupd LABELS system COMMAND $<TARGET_FILE:test_service>)
set_property(TEST system/service/lookupd APPEND PROPERTY ENVIRONMENT
    NATTER_NODE=$<TARGET_FILE:natter-lookupd>
    "NATTER_NODE_ARGS=--http 127.0.0.1:-1")

# natter-lookupd, started with the same helpers as a node.
natter_system_criterion(test_lookupd)
natter_add_test(system/lookupd LABELS system COMMAND $<TARGET_FILE:test_lookupd>)
set_property(TEST system/lookupd APPEND PROPERTY ENVIRONMENT
    NATTER_NODE=$<TARGET_FILE:natter-lookupd>)

# --healthcheck of both servers. The number of shards makes no difference.
natter_system_criterion(test_healthcheck natter_tls_keys)
natter_add_test(system/healthcheck LABELS system COMMAND ${CMAKE_COMMAND} -E env
    NATTER_NODE_PROGRAM=$<TARGET_FILE:natter-node> NATTER_LOOKUPD_PROGRAM=$<TARGET_FILE:natter-lookupd>
    $<TARGET_FILE:test_healthcheck>)

# Host names with several addresses, from an own /etc/hosts.
natter_system_criterion(test_host_names)
natter_add_test(system/host_names LABELS system COMMAND ${CMAKE_COMMAND} -E env
    NATTER_NODE=$<TARGET_FILE:natter-node> NATTER_LOOKUPD_PROGRAM=$<TARGET_FILE:natter-lookupd>
    ${CMAKE_CURRENT_SOURCE_DIR}/with_hosts $<TARGET_FILE:test_host_names>)

# Runs the commands in README.md and docs/.
if(NOT NATTER_SANITIZE)
    file(GLOB pages CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/README.md ${CMAKE_SOURCE_DIR}/docs/guides/*.md
        ${CMAKE_SOURCE_DIR}/docs/reference/*.md)
    foreach(page ${pages})
        file(STRINGS ${page} commands REGEX "^ *```sh$")
        get_filename_component(name ${page} NAME_WE)
        if(commands AND NOT name STREQUAL "containers") # see tests/deploy/image/test_guide
            natter_add_test(system/commands/${name} LABELS system docs
                COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/paste_page ${page} $<TARGET_FILE_DIR:natter>)
        endif()
    endforeach()
endif()

if(NATS_LIBRARY)
    natter_system_criterion(test_libnats ${NATS_LIBRARY} natter::jansson)
    target_sources(test_libnats PRIVATE mixed.c)
    natter_system_test(libnats LABELS clients
        COMMAND $<TARGET_FILE:test_libnats> --jobs 1)

    natter_system_criterion(test_auth ${NATS_LIBRARY})
    natter_system_test(auth LABELS clients
        COMMAND $<TARGET_FILE:test_auth> --jobs 1)

    foreach(name tls tls_renewal)
        natter_system_criterion(test_${name} ${NATS_LIBRARY} natter_net natter_tls_keys)
        target_sources(test_${name} PRIVATE tls_node.c secure.c)
        natter_system_test(${name} LABELS clients
            COMMAND $<TARGET_FILE:test_${name}> --jobs 2)
    endforeach()

    natter_system_criterion(test_bursts ${NATS_LIBRARY} natter_net natter_tls_keys)
    target_sources(test_bursts PRIVATE tls_node.c secure.c)
    natter_add_test(system/bursts LABELS system slow COMMAND $<TARGET_FILE:test_bursts> --jobs 1)
    set_property(TEST system/bursts APPEND PROPERTY ENVIRONMENT NATTER_SHARDS=2)

    # Clusters on one machine, with the clients of mixed.h.
    foreach(name messages members load hostile)
        natter_system_criterion(test_cluster_${name} ${NATS_LIBRARY})
        target_sources(test_cluster_${name} PRIVATE numbered.c
            mixed.c)
        target_link_libraries(test_cluster_${name} PRIVATE natter::jansson)
        natter_system_test(cluster/${name} LABELS cluster
            COMMAND $<TARGET_FILE:test_cluster_${name}> --jobs 2)
    endforeach()

    natter_system_criterion(test_cluster_password ${NATS_LIBRARY})
    target_sources(test_cluster_password PRIVATE numbered.c mixed.c)
    target_link_libraries(test_cluster_password PRIVATE natter::jansson)
    natter_add_test(system/cluster/password LABELS system cluster
        COMMAND $<TARGET_FILE:test_cluster_password>)

    # Routes with TLS. With NATTER_CLUSTER_KEYS all tests above use it too (cluster.h).
    natter_system_criterion(test_cluster_tls ${NATS_LIBRARY} natter_tls_keys)
    target_sources(test_cluster_tls PRIVATE numbered.c mixed.c)
    target_link_libraries(test_cluster_tls PRIVATE natter::jansson)
    natter_system_test(cluster/tls LABELS cluster
        COMMAND $<TARGET_FILE:test_cluster_tls> --jobs 2)

    # Clusters on networks that lose packets, split, or are slow.
    natter_system_program(test_network network/test_network.c network/network.c network/delay.c
        numbered.c mixed.c)
    target_link_libraries(test_network PRIVATE PkgConfig::CRITERION natter::jansson ${NATS_LIBRARY})
    natter_system_test(network LABELS cluster network
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/network/run $<TARGET_FILE:test_network> --jobs 6)

    # Addresses that change, and DNS without an answer.
    natter_system_program(test_addresses network/test_addresses.c network/network.c mixed.c)
    target_link_libraries(test_addresses PRIVATE PkgConfig::CRITERION natter::jansson ${NATS_LIBRARY})
    target_compile_definitions(test_addresses PRIVATE
        NATTER_NODE_PROGRAM="$<TARGET_FILE:natter-node>"
        NATTER_LOOKUPD_PROGRAM="$<TARGET_FILE:natter-lookupd>")
    add_dependencies(test_addresses natter-lookupd natter)
    natter_system_test(addresses LABELS cluster network
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/network/run $<TARGET_FILE:test_addresses>)
else()
    message(STATUS "libnats is missing: the tests that need it are not built")
endif()

# All other files test_<name>.c need only the helpers of natter_test_node.
natter_find_tests(names test_*.c)
if(NOT NATS_LIBRARY)
    list(FILTER names EXCLUDE REGEX "^test_(libnats|auth|tls|bursts|cluster_)")
endif()
foreach(program ${names})
    if(NOT TARGET ${program})
        string(REGEX REPLACE "^test_" "" name ${program})
        natter_system_criterion(${program})
        natter_system_test(${name} COMMAND $<TARGET_FILE:${program}>)
    endif()
endforeach()

# --- Tests in JavaScript. A file is named here only if it differs from the others in its folder.

set(with_programs env NATTER_NODE_DEFAULT=$<TARGET_FILE:natter-node>
    NATTER_LOOKUPD_PROGRAM=$<TARGET_FILE:natter-lookupd> NATTER_CLI=$<TARGET_FILE:natter>)
set(js_test ${with_programs} NATTER_SHARDS=2 ${CMAKE_CURRENT_SOURCE_DIR}/js/run)
set(lookupd_test ${with_programs} NATTER_SHARDS=2 ${CMAKE_CURRENT_SOURCE_DIR}/lookupd/run)

# natter_js_tests(<folder> LABELS <label>... [SLOW <name>...] [EXCEPT <name>...])
#
# Adds system/<folder>/<name>, with two shards, for each file <folder>/<name>.test.js.
#
# A file that does not mention NATTER_SANITIZED checks the same in every build. It gets the label same_in_asan, and
# tests/run --all runs it only with AddressSanitizer.
function(natter_js_tests folder)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "LABELS;SLOW;EXCEPT")
    natter_find_tests(names ${folder}/*.test.js ${arg_EXCEPT})
    foreach(name ${names})
        set(labels system ${arg_LABELS})
        file(STRINGS ${folder}/${name}.test.js differences REGEX NATTER_SANITIZED)
        if(NOT differences)
            list(APPEND labels same_in_asan)
        endif()
        if(name IN_LIST arg_SLOW)
            list(APPEND labels slow)
        endif()
        natter_add_test(system/${folder}/${name} LABELS ${labels}
            COMMAND ${with_programs} NATTER_SHARDS=2 ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/run ${name}.test.js)
    endforeach()
endfunction()

set(also_with_one_shard auth clients http hub_update system_account system_account_cluster tls websocket)
foreach(name ${also_with_one_shard})
    natter_system_test(js/${name} LABELS clients
        COMMAND ${with_programs} ${CMAKE_CURRENT_SOURCE_DIR}/js/run ${name}.test.js)
endforeach()
natter_find_tests(with_nats_server js/mixed_*.test.js) # tests/interop adds these
natter_js_tests(js LABELS clients SLOW mqtt_reconnects proxy_balancers resolver_url token_keys
    EXCEPT ${also_with_one_shard} ${with_nats_server} callout_outage crowds memory)
natter_timed_test(message_cost COMMAND ${js_test} message_cost.test.js)
if(NOT NATTER_SANITIZE) # login_outages runs the same code
    natter_add_test(system/js/callout_outage LABELS system clients slow COMMAND ${js_test} callout_outage.test.js)
endif()
# On a busy machine, the crowds together exceed the time limit of one test.
foreach(word NATS WebSocket events Redis MQTT)
    natter_add_test(system/js/crowds/${word} LABELS system clients slow
        COMMAND ${js_test} --test-name-pattern=${word}.readers crowds.test.js)
endforeach()
natter_add_test(system/js/crowds/others LABELS system clients slow
    COMMAND ${js_test} "--test-name-pattern=^delivers (?!a burst)" crowds.test.js)

# Lookup daemons with nodes and clients. The number of shards makes no difference.
natter_js_tests(lookupd LABELS clients lookupd SLOW connect dns_peers health origin public EXCEPT discovery_tools)
natter_add_test(system/lookupd/discovery_tools LABELS system clients lookupd slow
    COMMAND ${lookupd_test}_with_tools discovery_tools.test.js)
natter_timed_test(lookupd/discovery COMMAND ${lookupd_test} "--test-name-pattern=blocking|within" discovery.test.js)
natter_timed_test(lookupd/membership COMMAND ${lookupd_test} "--test-name-pattern=within|are gone" membership.test.js)
natter_timed_test(lookupd/api COMMAND ${lookupd_test} --test-name-pattern=within api.test.js)
natter_timed_test(greeting COMMAND ${js_test} --test-name-pattern=natter.greets mixed_defaults.test.js)

# Nodes at their memory limit. A sanitizer needs memory of its own, and replaces the allocator that the node asks.
if(NOT NATTER_SANITIZE)
    set(memory_test NATTER_BIN=$<TARGET_FILE_DIR:natter-node> ${CMAKE_CURRENT_SOURCE_DIR}/js/run)
    foreach(shards 1 4)
        natter_add_test(system/js/memory/shards_${shards} LABELS system clients slow
            COMMAND env NATTER_SHARDS=${shards} ${memory_test} memory.test.js)
    endforeach()
    natter_timed_test(memory COMMAND env ${memory_test} "--test-name-pattern=full speed|leaks|sustained" memory.test.js)
    set(memory_scenarios env NATTER_BIN=$<TARGET_FILE_DIR:natter-node> ${CMAKE_CURRENT_SOURCE_DIR}/memory/run)
    foreach(name small_messages large_message old_cluster old_cluster_backlog old_cluster_rollup)
        natter_add_test(system/memory/${name} LABELS system clients slow COMMAND ${memory_scenarios} ${name})
    endforeach()
    # Unread requests with MQTT and NATS, partial messages with Redis, a restart, three partitions, and unread
    # requests after a partition.
    natter_add_test(system/memory/seeds LABELS system clients slow COMMAND ${memory_scenarios}
        24 49 30 21 484 1065 2547543082)
    natter_add_test(system/frameworks/full_node LABELS system clients slow
        COMMAND env NATTER_BIN=$<TARGET_FILE_DIR:natter-node> ${CMAKE_CURRENT_SOURCE_DIR}/frameworks/run full_node.test.js)
endif()

# Libraries and frameworks for Redis and MQTT.
natter_js_tests(frameworks LABELS clients slow EXCEPT full_node)

# Web pages in Chromium: that of the lookup daemon, the examples, and the guides.
if(NOT NATTER_SANITIZE)
    set(page_run ${CMAKE_CURRENT_SOURCE_DIR}/page/run)
    natter_add_test(system/page LABELS system lookupd slow
        COMMAND ${with_programs} NATTER_SHARDS=2 ${page_run} page.test.js)
    natter_add_test(system/page/mqtt LABELS system clients slow
        COMMAND ${with_programs} NATTER_SHARDS=2 ${page_run} mqtt.test.js)
    natter_find_tests(names page/*.test.js page mqtt)
    foreach(name ${names})
        natter_add_test(system/page/${name} LABELS system slow COMMAND ${with_programs} ${page_run} ${name}.test.js)
    endforeach()
    set_property(TEST system/page/clients system/page/incidents APPEND PROPERTY LABELS lookupd)
    set_property(TEST system/page/compression APPEND PROPERTY LABELS clients)
    set_property(TEST system/page/chat system/page/guide system/page/package system/page/prices system/page/production
        APPEND PROPERTY LABELS docs)
endif()

# A short soak test; tests/system/soak runs long ones.
natter_system_program(natter-soak soak.c)
natter_system_test(soak LABELS soak slow COMMAND $<TARGET_FILE:natter-soak> --seconds 15)

natter_timed_test(soak COMMAND $<TARGET_FILE:natter-soak> --seconds 5)
natter_timed_test(hostile COMMAND $<TARGET_FILE:test_hostile> --jobs 1)
natter_timed_test(strangers COMMAND $<TARGET_FILE:test_strangers> --jobs 1)
natter_timed_test(flush COMMAND $<TARGET_FILE:test_flush> --filter */*by_few_seconds)
natter_timed_test(leave COMMAND $<TARGET_FILE:test_leave>)
natter_timed_test(pressure COMMAND $<TARGET_FILE:test_pressure> --filter pressure_with_routes/*)
natter_timed_test(rates COMMAND $<TARGET_FILE:test_rates>)
if(NATS_LIBRARY)
    natter_timed_test(cluster/hostile COMMAND $<TARGET_FILE:test_cluster_hostile>)
    natter_timed_test(cluster/members COMMAND $<TARGET_FILE:test_cluster_members> --filter */*_in_time_*)
    natter_timed_test(cluster/messages COMMAND $<TARGET_FILE:test_cluster_messages> --filter */*503_after*)
    natter_timed_test(network COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/network/run $<TARGET_FILE:test_network> --jobs 6)
endif()

add_subdirectory(cli)
