# natter_add_test(<name> [LABELS <label>...] [TIMEOUT <seconds>] COMMAND <command> [<argument>...])
#
# add_test() for tests of every kind. A test that cannot run here exits with 77 and says why; it is counted as skipped.
#
# - TIMEOUT only catches hangs, and is usually 600 seconds. Then tests/tools/limit ends all processes of the test.
# - Tests of whole binaries get a network of their own (tests/tools/own-network).
# - In a build with sanitizers, a report about any process of the test fails it (tests/unit/support/run_sanitized).
#
# Labels:  unit, integration, bench, tidy       what kind it is; also compare
#          interop, browser                     it needs a nats-server, or Chromium
#          same_in_asan                         tests/run --all runs it only with AddressSanitizer
#          threads                              worth running under ThreadSanitizer
#          slow                                 it is left to tests/run --all, except for a few that --ci names. All
#                                               tests of one shard are slow, as two shards cover nearly everything
#          timed                                judges speed: it is slow, and runs alone by tests/tools/timed
function(natter_add_test name)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "TIMEOUT" "LABELS;COMMAND")
    set(is_timed OFF)
    if(NOT arg_TIMEOUT AND name MATCHES "^(unit|sim|tools|chaos)/")
        set(arg_TIMEOUT 1200) # beside tests/chaos, many of them get little CPU time for 13 minutes
    elseif(NOT arg_TIMEOUT)
        set(arg_TIMEOUT 600)
    endif()
    if(NATTER_SANITIZE)
        list(PREPEND arg_COMMAND env NATTER_SANITIZED=1 ${CMAKE_SOURCE_DIR}/tests/unit/support/run_sanitized)
    endif()
    # The tests in integration/docs may download.
    if(name MATCHES "^(integration|bench)/" AND NOT name MATCHES "^integration/docs/")
        list(PREPEND arg_COMMAND ${CMAKE_SOURCE_DIR}/tests/tools/own-network)
    endif()
    if("timed" IN_LIST arg_LABELS)
        set(is_timed ON)
        list(PREPEND arg_COMMAND ${CMAKE_SOURCE_DIR}/tests/tools/timed)
    endif()
    if(is_timed OR name MATCHES "/shards_1$")
        list(APPEND arg_LABELS slow)
    endif()
    add_test(NAME ${name} COMMAND ${CMAKE_SOURCE_DIR}/tests/tools/limit ${arg_TIMEOUT} ${arg_COMMAND})
    math(EXPR last_resort "${arg_TIMEOUT} + 30")
    set_tests_properties(${name} PROPERTIES
        LABELS "${arg_LABELS}" TIMEOUT ${last_resort} SKIP_RETURN_CODE 77 RUN_SERIAL ${is_timed}
        ENVIRONMENT NATTER_KEYS_CACHE=${CMAKE_BINARY_DIR}/test-keys) # for tests/unit/support/make_keys
    if(name MATCHES "^deploy/" AND NOT name STREQUAL "deploy/build_images")
        set_tests_properties(${name} PROPERTIES DEPENDS deploy/build_images) # most of them need the images
    endif()
endfunction()
