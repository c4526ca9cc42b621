include(${CMAKE_SOURCE_DIR}/cmake/tests.cmake) # natter_add_test

# natter_find_tests(<variable> <pattern> [<name>...])
#
# Sets the variable to the names of the files that match the pattern, without directory and extensions: dir/auth.test.js
# gives "auth". It leaves out the given names, which the caller adds in another way. Each build looks for new files.
function(natter_find_tests variable pattern)
    file(GLOB names CONFIGURE_DEPENDS ${pattern})
    list(TRANSFORM names REPLACE "^.*/([^./]+)[^/]*$" "\\1")
    list(REMOVE_ITEM names ${ARGN})
    set(${variable} ${names} PARENT_SCOPE)
endfunction()

# Gives the label `tls` to the tests of these directories that depend on the version of mbedTLS. Their binaries get its
# headers, and make up the target natter_tls_tests.
function(natter_label_tls_tests)
    set(pattern "tls|certificate|cert_auth|unauthenticated|test_jwt$|websocket_upgrade")
    add_custom_target(natter_tls_tests)
    foreach(directory ${ARGN})
        get_directory_property(tests DIRECTORY ${directory} TESTS)
        list(FILTER tests INCLUDE REGEX ${pattern})
        set_property(TEST ${tests} DIRECTORY ${directory} APPEND PROPERTY LABELS tls)
        get_directory_property(targets DIRECTORY ${directory} BUILDSYSTEM_TARGETS)
        list(FILTER targets INCLUDE REGEX "^(test|integration)_")
        list(FILTER targets INCLUDE REGEX ${pattern})
        add_dependencies(natter_tls_tests ${targets})
        foreach(target ${targets})
            target_link_libraries(${target} PRIVATE $<COMPILE_ONLY:natter::mbedcrypto>)
        endforeach()
    endforeach()
endfunction()

if(NATTER_COVERAGE) # only the lines of the binaries count
    set_property(DIRECTORY PROPERTY COMPILE_OPTIONS "")
    add_compile_definitions(NATTER_COVERAGE)
    set(CMAKE_C_FLAGS_DEBUG -g1)
endif()

# Without this option a missing Criterion only leaves out the tests. tests/run sets it.
option(NATTER_UNIT_TESTS_REQUIRED "Fail when the tests cannot be built" OFF)
pkg_check_modules(CRITERION IMPORTED_TARGET criterion)
if(NOT CRITERION_FOUND)
    if(NATTER_UNIT_TESTS_REQUIRED)
        message(FATAL_ERROR "The tests need Criterion (deploy/install-deps test).")
    endif()
    message(STATUS "Criterion (libcriterion-dev) is missing: the tests are not built")
    return()
endif()

add_library(natter_criterion_fixes OBJECT unit/support/without_git.c unit/support/stay_nice.c)
target_link_libraries(natter_criterion_fixes PRIVATE natter_flags)
target_link_libraries(PkgConfig::CRITERION INTERFACE natter_criterion_fixes $<TARGET_OBJECTS:natter_criterion_fixes>)

if(NATTER_FUZZ)
    add_subdirectory(fuzz)
endif()

# gold links the 200 test binaries in half the time.
find_program(NATTER_GOLD ld.gold)
if(NATTER_GOLD AND NOT NATTER_SANITIZE)
    add_link_options(-fuse-ld=gold)
endif()

if(NATTER_TESTS AND NOT NATTER_FUZZ)
    # Hundreds of test binaries take longer to optimise than to run. Not so the simulator.
    set(debug_flags ${CMAKE_C_FLAGS_DEBUG})
    set(release_flags ${CMAKE_C_FLAGS_RELEASE})
    set(CMAKE_C_FLAGS_RELEASE -g1)
    if(NATTER_SANITIZE)
        set(CMAKE_C_FLAGS_DEBUG -g1)
    endif()
    # Long tests first: ctest starts tests in this order the first time, and all CPUs stay busy to the end.
    add_subdirectory(support)
    add_subdirectory(integration)
    add_subdirectory(unit)
    add_subdirectory(integration/threads)
    natter_label_tls_tests(integration unit)
    # Replaying a corpus needs no coverage instrumentation, so this build can do it.
    if(NATTER_SANITIZE MATCHES "address" AND CMAKE_C_COMPILER_ID STREQUAL "Clang")
        add_subdirectory(fuzz)
    endif()
    set(CMAKE_C_FLAGS_DEBUG ${debug_flags})
    set(CMAKE_C_FLAGS_RELEASE ${release_flags})
    add_subdirectory(sim)
    if(NOT NATTER_SANITIZE) # it checks sources, so one build is enough
        add_subdirectory(deploy)
        add_subdirectory(tools/tidy)
        natter_add_test(tools/limit LABELS tidy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/limit_test)
        natter_add_test(tools/run LABELS tidy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/run_test)
        natter_add_test(tools/find/every_file_runs LABELS tidy
            COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tools/find ${CMAKE_BINARY_DIR} --unused)
        natter_add_test(chaos/guarantees LABELS tidy COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/chaos/guarantees.js)
        natter_add_test(chaos/feed LABELS tidy
            COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/node-test ${CMAKE_CURRENT_SOURCE_DIR}/chaos/feed.test.js)
    endif()
endif()
add_subdirectory(bench)
