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
natter_fuzz(certificate natter_auth)
natter_fuzz(auth natter_auth)
natter_fuzz(callout natter_auth)
natter_fuzz(jwt natter_jwt natter::sodium)
natter_fuzz(nats_jwt natter_auth)
natter_fuzz(nkey natter_nats)
natter_fuzz(parser natter_nats)
natter_fuzz(route_parser natter_nats)
natter_fuzz(transform natter_nats)
natter_fuzz(http natter_net)
natter_fuzz(http_nats natter_http_nats natter::jansson)
natter_fuzz(tls_records natter_net)
natter_fuzz(websocket natter_websocket)
natter_fuzz(proxy_header natter_net)
natter_fuzz(session natter_broker)
natter_fuzz(client_auth natter_broker)
natter_fuzz(accounts natter_broker)
natter_fuzz(route_session natter_broker)
natter_fuzz(leaf_session natter_broker)
natter_fuzz(resolver natter_broker natter::sodium)
natter_fuzz(gate natter_registry natter::jansson)
natter_fuzz(api natter_lookupd_api natter::jansson)
natter_fuzz(answers natter_lookupd_api natter::jansson)
natter_fuzz(dns natter_lookupd_dns)
natter_fuzz(relay natter_lookupd_relay natter::jansson)
set(fixture ${CMAKE_SOURCE_DIR}/tests/unit/broker) # a node without sockets
target_sources(fuzz_session PRIVATE ${fixture}/fixture.c ${fixture}/texts.c)
target_sources(fuzz_client_auth PRIVATE ${fixture}/fixture.c ${fixture}/texts.c)
target_sources(fuzz_accounts PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/auth_cases.c
    ${fixture}/fake_leaf.c ${fixture}/fake_route.c)
target_sources(fuzz_route_session PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/fake_route.c
    ${fixture}/auth_cases.c)
target_sources(fuzz_resolver PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/fake_route.c
    ${fixture}/auth_cases.c ${fixture}/fake_operator.c ${CMAKE_SOURCE_DIR}/node/runtime/account_files.c)
target_sources(fuzz_leaf_session PRIVATE ${fixture}/fixture.c ${fixture}/texts.c ${fixture}/fake_leaf.c
    ${fixture}/auth_cases.c)

natter_fuzz(registry natter_registry)
set(registry ${CMAKE_SOURCE_DIR}/tests/unit/lookupd) # a lookup daemon without sockets
target_sources(fuzz_registry PRIVATE ${registry}/fixture.c)
target_sources(fuzz_dns PRIVATE ${registry}/fixture.c ${registry}_dns/services.c)
target_sources(fuzz_gate PRIVATE ${registry}/fixture.c)
target_sources(fuzz_api PRIVATE ${registry}/fixture.c)
