# natter-sim-mutated: the simulator with the deliberate bugs of mutations.txt. Only slow tests need it, so the first of
# them builds it.
set(table ${CMAKE_CURRENT_LIST_DIR}/mutations.txt)
set(mutate awk -f ${CMAKE_CURRENT_LIST_DIR}/mutate.awk)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${table})
file(STRINGS ${table} bugs REGEX "^bug ")
file(STRINGS ${table} originals REGEX "^file ")
list(TRANSFORM bugs REPLACE "^bug +" "")
list(TRANSFORM originals REPLACE "^file +" "")
list(REMOVE_DUPLICATES originals)

# A copy defines all symbols of its original, so the linker takes only the other files from the ordinary libraries.
set(copies "")
foreach(original ${originals})
    string(REPLACE / - name ${original})
    set(copy ${CMAKE_CURRENT_BINARY_DIR}/mutated-${name})
    add_custom_command(OUTPUT ${copy} VERBATIM
        COMMAND ${mutate} -v source=${original} -v copy=${copy} ${table}
        DEPENDS ${CMAKE_SOURCE_DIR}/${original} ${table} mutate.awk
        WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
    list(APPEND copies ${copy})
endforeach()
list(JOIN bugs "\",\"" names)
add_executable(natter-sim-mutated EXCLUDE_FROM_ALL mutation.c ${copies})
target_compile_definitions(natter-sim-mutated PRIVATE "MUTATION_NAMES=\"${names}\"")
target_link_libraries(natter-sim-mutated PRIVATE ${natter_sim_parts})
# Editors and clang-tidy need only the original sources.
set_target_properties(natter-sim-mutated PROPERTIES EXPORT_COMPILE_COMMANDS OFF)

# This daily test builds nothing. It fails when a change of the product has made an entry stale.
natter_add_test(sim/mutations_fit_the_source LABELS sim COMMAND ${mutate} ${table})
set_tests_properties(sim/mutations_fit_the_source PROPERTIES
    WORKING_DIRECTORY ${CMAKE_SOURCE_DIR} FIXTURES_SETUP mutations_fit)

natter_add_test(sim/mutation_build LABELS sim slow TIMEOUT 1800
    COMMAND ${CMAKE_COMMAND} --build ${CMAKE_BINARY_DIR} --target natter-sim-mutated)
set_tests_properties(sim/mutation_build PROPERTIES
    FIXTURES_REQUIRED mutations_fit FIXTURES_SETUP mutated RESOURCE_LOCK build)

function(natter_mutation_test name)
    natter_add_test(sim/mutation_${name} LABELS sim slow COMMAND ${ARGN})
    set_tests_properties(sim/mutation_${name} PROPERTIES FIXTURES_REQUIRED mutated)
endfunction()

set(expect_caught ${CMAKE_CURRENT_LIST_DIR}/expect_caught $<TARGET_FILE:natter-sim-mutated>)
foreach(bug ${bugs})
    if(bug MATCHES "^values-")
        natter_mutation_test(${bug} ${expect_caught} ${bug} --last-values)
    elseif(bug MATCHES "^jobs-")
        natter_mutation_test(${bug} ${expect_caught} ${bug} --work-queues)
    elseif(bug MATCHES "^keys-")
        natter_mutation_test(${bug} ${expect_caught} ${bug} --keys)
    elseif(bug MATCHES "^holds-")
        natter_mutation_test(${bug} ${expect_caught} ${bug} --holds)
    else()
        natter_mutation_test(${bug} ${expect_caught} ${bug})
    endif()
endforeach()
natter_mutation_test(none $<TARGET_FILE:natter-sim-mutated> --mutation none --fixed --part 0/12)
