# fuzz_<name>.c is a libFuzzer target, corpus/<name>/ has its seeds, and <name>.dict its dictionary, if any.
# ctest runs each with ./run.
add_custom_target(natter_fuzz_targets)
function(natter_fuzz name)
    if(NOT EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz_${name}.c)
        return()
    endif()
    add_executable(fuzz_${name} fuzz_${name}.c)
    target_link_libraries(fuzz_${name} PRIVATE ${ARGN})
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    add_dependencies(natter_fuzz_targets fuzz_${name})
    natter_add_test(fuzz/${name} LABELS fuzz TIMEOUT 1000000
        COMMAND ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/run $<TARGET_FILE:fuzz_${name}>)
endfunction()

natter_fuzz(conf natter_base)
natter_fuzz(hcl natter_base natter::jansson)
target_sources(fuzz_hcl PRIVATE ${CMAKE_SOURCE_DIR}/cli/commands/services/hcl.c)
natter_fuzz(text_file natter_base)
natter_fuzz(json natter_json natter::jansson natter::sodium)
natter_fuzz(kubernetes natter_cli)
natter_fuzz(nats_client natter_nats)
natter_fuzz(webhook natter_cli)
natter_fuzz(certificate natter_broker)
natter_fuzz(auth natter_broker)
natter_fuzz(callout natter_broker)
natter_fuzz(jwt natter_jwt natter::sodium)
natter_fuzz(nats_jwt natter_broker)
natter_fuzz(nkey natter_nats)
natter_fuzz(parser natter_nats)
natter_fuzz(route_parser natter_nats)
natter_fuzz(transform natter_nats)
natter_fuzz(http natter_net)
natter_fuzz(http_client natter_broker natter::jansson)
natter_fuzz(tls_records natter_net)
natter_fuzz(websocket natter_websocket)
natter_fuzz(proxy_header natter_net)
natter_fuzz(session natter_broker)
natter_fuzz(client_auth natter_broker)
natter_fuzz(accounts natter_broker)
natter_fuzz(redis natter_broker)
natter_fuzz(mqtt natter_broker)
natter_fuzz(mqtt_properties natter_broker)
natter_fuzz(route_session natter_broker)
natter_fuzz(leaf_session natter_broker)
natter_fuzz(resolver natter_broker natter::sodium)
natter_fuzz(api natter_lookupd_server natter::jansson)
natter_fuzz(answers natter_lookupd_server natter::jansson)
natter_fuzz(dns natter_lookupd_discovery)
natter_fuzz(relay natter_lookupd_console natter::jansson)
set(fixture ${CMAKE_SOURCE_DIR}/tests/unit/broker) # a node without sockets
target_sources(fuzz_session PRIVATE ${fixture}/fixture.c ${fixture}/texts.c)
target_sources(fuzz_client_auth PRIVATE ${fixture}/fixture.c ${fixture}/texts.c)
target_sources(fuzz_redis PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/auth_cases.c)
target_sources(fuzz_mqtt PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/auth_cases.c)
target_sources(fuzz_http_client PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/auth_cases.c)
target_sources(fuzz_accounts PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/auth_cases.c
    ${fixture}/fake_leaf.c ${fixture}/fake_route.c)
target_sources(fuzz_route_session PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/fake_route.c
    ${fixture}/auth_cases.c)
target_sources(fuzz_resolver PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/fake_route.c
    ${fixture}/auth_cases.c ${fixture}/fake_operator.c)
target_sources(fuzz_leaf_session PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/fake_leaf.c
    ${fixture}/auth_cases.c)

natter_fuzz(registry natter_lookupd_discovery)
set(registry ${CMAKE_SOURCE_DIR}/tests/unit/lookupd) # a lookup daemon without sockets
target_sources(fuzz_registry PRIVATE ${registry}/fixture.c)
target_sources(fuzz_dns PRIVATE ${registry}/fixture.c ${registry}/discovery/services.c)
target_sources(fuzz_api PRIVATE ${registry}/fixture.c)

natter_fuzz(cluster natter_broker natter_lookupd_discovery natter::sodium)
foreach(part allocations client dial host leaf lookupd network node oracle pick sim socket stores trace users ways)
    target_sources(fuzz_cluster PRIVATE ${CMAKE_SOURCE_DIR}/tests/sim/${part}.c)
endforeach()

natter_fuzz(monitor natter_broker natter::jansson)
target_sources(fuzz_monitor PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/auth_cases.c
    ${fixture}/fake_leaf.c ${fixture}/fake_route.c)

natter_fuzz(access natter_lookupd_console natter::sodium)
target_link_options(fuzz_access PRIVATE LINKER:--wrap=http_exchange_ip,--wrap=http_exchange_wait,--wrap=http_wait_end
    LINKER:--wrap=http_exchange_set_owner)

# A target that is not named above gets the broker, and the libraries that the broker uses.
natter_find_tests(names fuzz_*.c)
list(TRANSFORM names REPLACE "^fuzz_" "")
foreach(name ${names})
    if(NOT TARGET fuzz_${name})
        natter_fuzz(${name} natter_broker)
    endif()
endforeach()
