# The simulator with copies of broker and registry that contain deliberate bugs.
file(GLOB_RECURSE broker_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/node/broker/*.c)
add_library(natter_broker_mutated STATIC ${broker_sources})
target_compile_definitions(natter_broker_mutated PUBLIC NATTER_MUTATIONS)
target_link_libraries(natter_broker_mutated PUBLIC natter_flags natter_auth natter_nats natter_base)
file(GLOB_RECURSE registry_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/lookupd/registry/*.c)
get_target_property(api_sources natter_lookupd_api SOURCES)
add_library(natter_registry_mutated STATIC ${registry_sources} ${api_sources})
target_compile_definitions(natter_registry_mutated PUBLIC NATTER_MUTATIONS)
target_link_libraries(natter_registry_mutated
    PUBLIC natter_flags natter_net natter_nats natter_base
    PRIVATE natter::jansson)
add_executable(natter-sim-mutated main.c ${figures} ${sources})
target_link_libraries(natter-sim-mutated PRIVATE natter_broker_mutated natter_registry_mutated)
# Editors and clang-tidy need only the original sources.
set_target_properties(natter_broker_mutated natter_registry_mutated PROPERTIES
    EXPORT_COMPILE_COMMANDS OFF)

foreach(mutation forget-rs-minus keep-duplicate-route skip-one-hop keep-lost-interest queue-twice
        lose-rerouted mix-accounts forget-route-full forget-unsent lookupd-keep-unwanted lookupd-keep-silent
        lookupd-forget-introduction lookupd-mix-accounts)
    natter_add_test(sim/mutation_${mutation} LABELS sim slow TIMEOUT 300
        COMMAND ${CMAKE_CURRENT_LIST_DIR}/expect_caught
                $<TARGET_FILE:natter-sim-mutated> ${mutation})
endforeach()
foreach(mutation overtake-shards overtake-queue overtake-origin trust-late-copies ignore-age ignore-delay
        ignore-losses ignore-lost-nodes forget-deletions)
    natter_add_test(sim/mutation_values-${mutation} LABELS sim slow TIMEOUT 300
        COMMAND ${CMAKE_CURRENT_LIST_DIR}/expect_caught
                $<TARGET_FILE:natter-sim-mutated> values-${mutation} --last-values)
endforeach()
natter_add_test(sim/mutation_none LABELS sim slow TIMEOUT 300
    COMMAND $<TARGET_FILE:natter-sim-mutated> --mutation none --fixed --part 0/12)
