# The real binaries over real sockets. See README.md.
#
# A test's name is its path: mqtt/wills.test.js is integration/mqtt/wills, and cluster/test_drain.c is
# integration/cluster/drain. A file is listed here only if the defaults at the end do not fit it.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(binaries NATTER_NODE_DEFAULT=$<TARGET_FILE:natter-node> NATTER_LOOKUPD_PROGRAM=$<TARGET_FILE:natter-lookupd>
    NATTER_CLI=$<TARGET_FILE:natter> NATTER_BIN=$<TARGET_FILE_DIR:natter>)

function(natter_integration_binary target)
    add_executable(${target} ${ARGN})
    target_link_libraries(${target} PRIVATE natter_test_node)
    set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
endfunction()

# natter_test_run(<path> [VARIANT <name>] [SHARDS <count>] [LABELS <label>...] [ENV <variable>=<value>...]
#                 [WRAPPER <command>...] [ARGS <argument>...] [COMMAND <command>...])
#
# Adds the test integration/<path>[/<variant>], which runs the path's file unless a COMMAND is given. Nodes have two
# shards by default; with "SHARDS auto" they choose the number themselves.
function(natter_test_run path)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "VARIANT;SHARDS" "LABELS;ENV;WRAPPER;ARGS;COMMAND")
    if(NOT arg_COMMAND AND EXISTS ${here}/${path}.test.js)
        set(arg_COMMAND ${here}/run ${arg_ARGS} ${here}/${path}.test.js)
    elseif(NOT arg_COMMAND)
        string(REPLACE / _ target integration/${path})
        set(arg_COMMAND $<TARGET_FILE:${target}> ${arg_ARGS})
    endif()
    if(NOT arg_SHARDS)
        list(APPEND arg_ENV NATTER_SHARDS=2)
    elseif(NOT arg_SHARDS STREQUAL "auto")
        list(APPEND arg_ENV NATTER_SHARDS=${arg_SHARDS})
    endif()
    string(JOIN / name integration ${path} ${arg_VARIANT})
    natter_add_test(${name} LABELS integration ${arg_LABELS}
        COMMAND env ${binaries} ${arg_ENV} ${arg_WRAPPER} ${arg_COMMAND})
    set_property(DIRECTORY APPEND PROPERTY natter_listed ${path})
endfunction()

# The following functions take the same arguments.

# Adds <path>/shards_1 and <path>/shards_2.
function(natter_test_per_shard_count path)
    if(NOT NATTER_SANITIZE)
        natter_test_run(${path} VARIANT shards_1 SHARDS 1 ${ARGN})
    endif()
    natter_test_run(${path} VARIANT shards_2 ${ARGN} LABELS same_in_asan)
endfunction()

# Adds a JavaScript test. If it does not mention NATTER_SANITIZED, it checks the same in every build.
function(natter_test_js path)
    file(STRINGS ${path}.test.js differences REGEX NATTER_SANITIZED)
    if(differences)
        natter_test_run(${path} ${ARGN})
    else()
        natter_test_run(${path} ${ARGN} LABELS same_in_asan)
    endif()
endfunction()

# Adds a test that does not run with sanitizers.
function(natter_test_unsanitized path)
    if(NOT NATTER_SANITIZE)
        natter_test_run(${path} ${ARGN})
    endif()
    set_property(DIRECTORY APPEND PROPERTY natter_listed ${path})
endfunction()

# Adds <path>/debian, which runs with Debian's nats-server, and <path>/listed for those in NATTER_NATS_SERVERS.
function(natter_test_with_nats_server path)
    set(shards 1)
    if(NATTER_SANITIZE OR EXISTS ${here}/${path}.test.js)
        set(shards 2)
    endif()
    set(wrapper ${here}/interop/with_nats_server)
    natter_test_run(${path} VARIANT debian WRAPPER ${wrapper} debian ${ARGN} LABELS interop same_in_asan)
    natter_test_run(${path} VARIANT listed SHARDS ${shards} WRAPPER ${wrapper} listed ${ARGN} LABELS interop slow)
endfunction()

# Adds <path>/timed, which runs alone and checks limits on durations (is_in_time() in tests/support/c/process.h).
function(natter_test_timed path)
    if(NOT NATTER_SANITIZE)
        natter_test_run(${path} VARIANT timed ${ARGN} LABELS timed)
        # Fail if a filter selects nothing.
        set_property(TEST integration/${path}/timed PROPERTY FAIL_REGULAR_EXPRESSION "Tested: 0 ")
    endif()
endfunction()

# --- One binary for each file FEATURE/test_NAME.c

file(GLOB c_files CONFIGURE_DEPENDS RELATIVE ${here} */test_*.c)
foreach(file ${c_files})
    string(REGEX REPLACE "^(.*)/test_(.*)\\.c$" "integration_\\1_\\2" target ${file})
    natter_integration_binary(${target} ${file})
    target_link_libraries(${target} PRIVATE natter_test_clients natter_tls_keys PkgConfig::CRITERION)
    if(file MATCHES "^interop/")
        target_sources(${target} PRIVATE interop/fake_peer.c)
    endif()
    if(NATTER_SANITIZE MATCHES "thread")
        target_sources(${target} PRIVATE ${CMAKE_SOURCE_DIR}/tests/unit/support/tsan_rand_r.c)
        set_target_properties(${target} PROPERTIES ENABLE_EXPORTS ON)
    endif()
endforeach()
target_sources(integration_network_network PRIVATE network/network.c network/delay.c)
target_sources(integration_network_addresses PRIVATE network/network.c)
target_compile_definitions(integration_network_addresses PRIVATE
    NATTER_NODE_PROGRAM="$<TARGET_FILE:natter-node>" NATTER_LOOKUPD_PROGRAM="$<TARGET_FILE:natter-lookupd>")
add_dependencies(integration_network_addresses natter-lookupd natter)

# --- Tests that are not C or JavaScript files

natter_integration_binary(talk protocol/talk.c protocol/talk_script.c protocol/talk_pattern.c)
natter_find_tests(names protocol/*.talk)
foreach(name ${names})
    set(command COMMAND $<TARGET_FILE:talk> ${here}/protocol/${name}.talk)
    natter_test_per_shard_count(protocol/${name} ${command})
    file(STRINGS protocol/${name}.talk durations REGEX " ms old$")
    if(durations)
        natter_test_timed(protocol/${name} ${command})
    endif()
endforeach()

natter_test_run(configs SHARDS auto
    COMMAND ${here}/configs/run $<TARGET_FILE:natter-node> ${CMAKE_SOURCE_DIR}/tests/unit/support/make_keys)

natter_test_run(permissions LABELS same_in_asan COMMAND ${here}/permissions/run 1 3 5)
natter_test_run(outcomes SHARDS auto LABELS same_in_asan COMMAND ${here}/outcomes/run 1-13 21 23 24 101)

if(NOT NATTER_SANITIZE)
    natter_add_test(integration/modules/builds LABELS integration slow TIMEOUT 1500
        COMMAND env NATTER_TALK=$<TARGET_FILE:talk> ${CMAKE_SOURCE_DIR}/tests/support/node-test
            ${here}/modules/builds.test.js)

    file(GLOB documents CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/README.md ${CMAKE_SOURCE_DIR}/docs/guides/*.md
        ${CMAKE_SOURCE_DIR}/docs/reference/*.md)
    foreach(document ${documents})
        file(STRINGS ${document} commands REGEX "^ *```sh$")
        get_filename_component(name ${document} NAME_WE)
        if(commands AND NOT name STREQUAL "containers") # see tests/deploy/image/test_guide
            natter_add_test(integration/docs/${name} LABELS integration
                COMMAND ${here}/docs/run ${document} $<TARGET_FILE_DIR:natter>)
        endif()
    endforeach()
endif()

# --- Tests in C with arguments or a special environment

foreach(path overload/malicious_clients clients/libnats auth/libnats)
    natter_test_per_shard_count(${path} ARGS --jobs 1)
endforeach()
foreach(path tls/clients tls/renewal tls/routes cluster/messages cluster/members cluster/load cluster/malicious_peers)
    natter_test_per_shard_count(${path} ARGS --jobs 2)
endforeach()
natter_test_per_shard_count(network/network WRAPPER ${here}/network/run ARGS --jobs 6)
natter_test_per_shard_count(network/addresses WRAPPER ${here}/network/run)

# The number of shards makes no difference to these.
natter_test_run(auth/unauthenticated ARGS --jobs 1)
natter_test_run(cluster/password SHARDS auto)
natter_test_run(lookupd/process SHARDS auto ENV NATTER_NODE=$<TARGET_FILE:natter-lookupd>)
natter_test_run(network/host_names SHARDS auto WRAPPER ${here}/network/with_hosts
    ENV NATTER_NODE=$<TARGET_FILE:natter-node>)
natter_test_run(operations/healthcheck SHARDS auto ENV NATTER_NODE_PROGRAM=$<TARGET_FILE:natter-node>)
natter_test_run(operations/systemd VARIANT node SHARDS auto)
natter_test_run(operations/systemd VARIANT lookupd SHARDS auto
    ENV NATTER_NODE=$<TARGET_FILE:natter-lookupd> "NATTER_NODE_ARGS=--http 127.0.0.1:-1")
natter_test_run(tls/peers SHARDS auto)

# --- Tests in JavaScript that differ from the defaults

foreach(path auth/nats_js clients/nats_js clients/websocket http/api leafnodes/hub_upgrade operations/system_account
        operations/system_account_cluster tls/nats_js)
    natter_test_per_shard_count(${path})
endforeach()
foreach(path auth/public_ports auth/token_keys clients/proxy_balancers discovery/dns_clients discovery/health
        discovery/origin history/examples lookupd/connect mqtt/libraries mqtt/reconnects operator/resolver_url
        redis/applications redis/socket_io redis/tools)
    natter_test_js(${path} LABELS slow)
endforeach()
natter_test_unsanitized(cluster/hung_node LABELS slow) # HAProxy gives a flooded node only a second to answer
natter_test_unsanitized(lookupd/rebalance_scale LABELS slow) # the same, while 3,000 clients connect
natter_test_run(discovery/consul_agent LABELS slow)
natter_test_run(discovery/consul_clients LABELS slow)
natter_test_unsanitized(auth/callout_outage LABELS slow) # auth/login_outages runs the same code
natter_test_run(cli/silent_dns SHARDS auto WRAPPER ${here}/cli/silent_dns)
natter_test_unsanitized(mqtt/browser LABELS browser slow)
natter_test_unsanitized(web_ui/views LABELS browser slow)

# On a busy machine, these cases together exceed the time limit of one test.
foreach(word NATS WebSocket events Redis MQTT)
    natter_test_run(overload/fanout VARIANT ${word} LABELS slow ARGS --test-name-pattern=${word}.readers)
endforeach()
natter_test_run(overload/fanout VARIANT others LABELS slow ARGS "--test-name-pattern=^delivers (?!a burst)")

# A sanitizer slows a node too much for the bursts to build a backlog.
foreach(shards 1 4)
    natter_test_unsanitized(overload/backpressure VARIANT shards_${shards} SHARDS ${shards})
endforeach()
natter_test_js(overload/slow_links LABELS slow)
natter_test_unsanitized(overload/hung_links LABELS slow) # a sanitizer's memory would fill the node

# A sanitizer multiplies the CPU time of an end user, which is limited.
foreach(shards 1 4)
    natter_test_unsanitized(overload/fairness VARIANT shards_${shards} SHARDS ${shards} LABELS slow)
endforeach()

natter_test_with_nats_server(interop/confirm LABELS slow)
natter_test_with_nats_server(interop/resolver LABELS slow)
natter_test_with_nats_server(work_queues/cluster)

# These need builds of earlier releases.
foreach(path upgrade/configurations upgrade/files upgrade/rolling)
    natter_test_unsanitized(${path} LABELS slow WRAPPER ${here}/upgrade/with_older)
endforeach()

natter_test_unsanitized(tenants/flood)
natter_test_unsanitized(tenants/flood VARIANT upgrade LABELS slow WRAPPER ${here}/upgrade/with_older)

# --- Memory. A sanitizer needs memory of its own, and replaces the allocator that the node queries.

natter_test_run(memory/bursts LABELS slow ARGS --jobs 1)
natter_test_unsanitized(memory/machine)
natter_test_unsanitized(memory/shared_backlog SHARDS 1 LABELS slow)
natter_test_unsanitized(memory/full_node SHARDS auto LABELS slow)
natter_test_unsanitized(memory/fanout VARIANT quick ARGS "--test-name-pattern=node to 1,200|faster subscribers")
# On a busy machine, the cases that fill a node with clients need the time limit of a test for themselves.
set(filling "^(serves its clients|counts as full|refuses end users|closes nobody)")
foreach(shards 1 4)
    natter_test_unsanitized(memory/limit VARIANT full/shards_${shards} SHARDS ${shards} LABELS slow
        ARGS "--test-name-pattern=${filling}")
    natter_test_unsanitized(memory/limit VARIANT others/shards_${shards} SHARDS ${shards} LABELS slow
        ARGS "--test-skip-pattern=${filling}")
    natter_test_unsanitized(memory/eviction VARIANT shards_${shards} SHARDS ${shards} LABELS slow)
    natter_test_unsanitized(memory/fanout VARIANT shards_${shards} SHARDS ${shards})
endforeach()
foreach(name small_messages large_message old_cluster old_cluster_backlog old_cluster_rollup)
    natter_test_unsanitized(memory/scenarios VARIANT ${name} SHARDS auto LABELS slow COMMAND ${here}/memory/run ${name})
endforeach()
# Unread requests with MQTT and NATS, partial messages with Redis, a restart, three partitions, and unread requests
# after a partition.
natter_test_unsanitized(memory/scenarios VARIANT seeds SHARDS auto LABELS slow
    COMMAND ${here}/memory/run 24 49 30 21 484 1065 2547543082)

natter_integration_binary(natter-soak memory/soak.c) # tests/tools/soak runs it for longer
natter_test_per_shard_count(memory/soak LABELS slow COMMAND $<TARGET_FILE:natter-soak> --seconds 15)

# --- The defaults, for all files that are not listed above

file(GLOB paths CONFIGURE_DEPENDS RELATIVE ${here} */test_*.c */*.test.js)
list(TRANSFORM paths REPLACE "/test_(.*)\\.c$" "/\\1")
list(TRANSFORM paths REPLACE "\\.test\\.js$" "")
get_directory_property(listed natter_listed)
list(REMOVE_ITEM paths ${listed} compare/self modules/builds)
foreach(path ${paths})
    if(path MATCHES "^interop/")
        natter_test_with_nats_server(${path})
    elseif(path MATCHES "^(browsers|web_ui)/")
        natter_test_unsanitized(${path} SHARDS auto LABELS browser slow)
    elseif(path MATCHES "^cli/")
        natter_test_run(${path} SHARDS auto LABELS same_in_asan)
    elseif(EXISTS ${here}/${path}.test.js)
        natter_test_js(${path})
    else()
        natter_test_per_shard_count(${path})
    endif()
endforeach()

# --- Additional runs of the tests above

natter_test_with_nats_server(cluster/messages)
natter_test_with_nats_server(history/entering_messages)
natter_test_with_nats_server(mqtt/retained)
natter_test_with_nats_server(operator/imports LABELS slow)
natter_test_with_nats_server(redis/cluster)

natter_test_unsanitized(auth/revocation VARIANT upgrade LABELS slow WRAPPER ${here}/upgrade/with_older
    ARGS --test-name-pattern=upgrade.and.a.rollback)

natter_test_timed(auth/unauthenticated ARGS --jobs 1)
natter_test_timed(clients/flush ARGS --filter */*by_few_seconds)
natter_test_timed(cluster/hung_node ARGS --test-name-pattern=within)
natter_test_timed(cluster/leave)
natter_test_timed(cluster/malicious_peers)
natter_test_timed(cluster/members ARGS --filter */*_in_time_*)
natter_test_timed(cluster/messages ARGS --filter */*503_after*)
natter_test_timed(discovery/blocking_queries ARGS "--test-name-pattern=blocking|within")
natter_test_timed(interop/defaults ARGS --test-name-pattern=natter.greets)
natter_test_timed(lookupd/api ARGS --test-name-pattern=within)
natter_test_timed(lookupd/membership ARGS "--test-name-pattern=within|are gone")
natter_test_timed(memory/eviction ARGS --test-name-pattern=feed)
natter_test_timed(memory/limit ARGS "--test-name-pattern=full speed|leaks|sustained")
natter_test_timed(memory/pressure ARGS --filter pressure_with_routes/*)
natter_test_timed(memory/soak COMMAND $<TARGET_FILE:natter-soak> --seconds 5)
natter_test_timed(network/network WRAPPER ${here}/network/run ARGS --jobs 6)
natter_test_timed(overload/backpressure)
natter_test_timed(overload/fairness ARGS --test-name-pattern=large)
natter_test_timed(overload/malicious_clients ARGS --jobs 1)
natter_test_timed(overload/message_cost)
natter_test_timed(overload/rate_limits)
natter_test_timed(web_ui/views ARGS "--test-name-pattern=stay (fluid|quick)")

if(NOT NATTER_SANITIZE)
    add_subdirectory(compare)
endif()
