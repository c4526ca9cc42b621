# The simulator with copies of broker and registry that contain deliberate bugs. Only slow tests need it, so
# the first of them builds it.
file(GLOB_RECURSE broker_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/node/broker/*.c)
add_library(natter_broker_mutated STATIC EXCLUDE_FROM_ALL ${broker_sources})
target_compile_definitions(natter_broker_mutated PUBLIC NATTER_MUTATIONS)
target_link_libraries(natter_broker_mutated PUBLIC natter_flags natter_auth natter_nats natter_base)
file(GLOB_RECURSE registry_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/lookupd/registry/*.c)
get_target_property(api_sources natter_lookupd_api SOURCES)
add_library(natter_registry_mutated STATIC EXCLUDE_FROM_ALL ${registry_sources} ${api_sources})
target_compile_definitions(natter_registry_mutated PUBLIC NATTER_MUTATIONS)
target_link_libraries(natter_registry_mutated
    PUBLIC natter_flags natter_net natter_nats natter_base
    PRIVATE natter::jansson)
add_executable(natter-sim-mutated EXCLUDE_FROM_ALL main.c ${figures} ${sources})
target_link_libraries(natter-sim-mutated PRIVATE natter_broker_mutated natter_registry_mutated)
# Editors and clang-tidy need only the original sources.
set_target_properties(natter_broker_mutated natter_registry_mutated PROPERTIES
    EXPORT_COMPILE_COMMANDS OFF)

natter_add_test(sim/mutation_build LABELS sim slow TIMEOUT 1800
    COMMAND ${CMAKE_COMMAND} --build ${CMAKE_BINARY_DIR} --target natter-sim-mutated)
set_tests_properties(sim/mutation_build PROPERTIES FIXTURES_SETUP mutated RESOURCE_LOCK build)

function(natter_mutation_test name)
    natter_add_test(sim/mutation_${name} LABELS sim slow COMMAND ${ARGN})
    set_tests_properties(sim/mutation_${name} PROPERTIES FIXTURES_REQUIRED mutated)
endfunction()

set(expect_caught ${CMAKE_CURRENT_LIST_DIR}/expect_caught $<TARGET_FILE:natter-sim-mutated>)
foreach(mutation forget-rs-minus keep-duplicate-route skip-one-hop keep-lost-interest queue-twice
        lose-rerouted mix-accounts forget-route-full forget-unsent lookupd-keep-unwanted lookupd-keep-silent
        lookupd-forget-introduction lookupd-mix-accounts)
    natter_mutation_test(${mutation} ${expect_caught} ${mutation})
endforeach()
foreach(mutation overtake-shards overtake-queue overtake-origin trust-late-copies ignore-age ignore-delay
        ignore-losses ignore-lost-nodes forget-deletions)
    natter_mutation_test(values-${mutation} ${expect_caught} values-${mutation} --last-values)
endforeach()
natter_mutation_test(none $<TARGET_FILE:natter-sim-mutated> --mutation none --fixed --part 0/12)
