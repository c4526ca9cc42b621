# One program for each tests/unit/<folder>/test_<name>.c, linked only with that directory's library.
#
#   natter_unit_tests(<folder> <libraries>...)
#
# All have the label `unit`. Those in <threaded> also have `threads` and run with ThreadSanitizer.
set(threaded # patterns for <folder>/test_<name>
    base/test_log base/test_token_bucket login/test_password_thread lookupd/console/test_access
    net/test_resolver runtime/)

add_custom_target(natter_threaded_tests) # everything that the tsan build needs, besides the programs

# Builds one test binary.
function(natter_unit_program name file)
    add_executable(${name} ${file})
    target_link_libraries(${name} PRIVATE ${ARGN} natter_flags PkgConfig::CRITERION)
    if(NATTER_SANITIZE MATCHES "thread")
        target_sources(${name} PRIVATE ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/support/tsan_rand_r.c)
        set_target_properties(${name} PROPERTIES ENABLE_EXPORTS ON)
    endif()
endfunction()

function(natter_unit_tests folder)
    file(GLOB files CONFIGURE_DEPENDS ${folder}/test_*.c)
    set_property(DIRECTORY APPEND PROPERTY added_folders ${folder})
    list(JOIN threaded "|" pattern)
    foreach(file ${files})
        get_filename_component(name ${file} NAME_WE)
        natter_unit_program(${name} ${file} ${ARGN})
        set(labels unit)
        # test_settings_secrets is slow, and has no threads.
        if("${folder}/${name}" MATCHES "^(${pattern})" AND NOT name STREQUAL test_settings_secrets)
            list(APPEND labels threads)
            add_dependencies(natter_threaded_tests ${name})
        endif()
        natter_add_test(unit/${folder}/${name} LABELS ${labels} COMMAND $<TARGET_FILE:${name}>)
    endforeach()
endfunction()

# Allocations that fail on request: see support/out_of_memory.h.
add_library(natter_out_of_memory OBJECT support/out_of_memory.c)
target_link_libraries(natter_out_of_memory PRIVATE natter_flags)
target_link_options(natter_out_of_memory INTERFACE LINKER:--wrap=malloc,--wrap=calloc,--wrap=realloc)

# Keys and certificates, created when a test binary starts.
add_library(natter_tls_keys OBJECT support/tls_keys.c)
target_link_libraries(natter_tls_keys PRIVATE natter_flags PkgConfig::CRITERION)
target_compile_definitions(natter_tls_keys PRIVATE
    NATTER_MAKE_KEYS="${CMAKE_CURRENT_SOURCE_DIR}/support/make_keys")

natter_unit_tests(base natter_base Threads::Threads)
target_link_libraries(test_log_line PRIVATE natter::jansson)
if(NATTER_SANITIZE)
    target_compile_definitions(test_log PRIVATE NATTER_SANITIZED)
endif()
natter_unit_tests(json natter_json)
natter_unit_tests(jwt natter_jwt natter::sodium)
natter_unit_tests(login natter_login natter_net)
target_link_options(test_password_thread PRIVATE LINKER:--wrap=password_fits_hash)
natter_unit_tests(nats natter_nats)
foreach(folder net net/tls net/channel net/http)
    natter_unit_tests(${folder} natter_out_of_memory natter_net)
endforeach()
natter_unit_tests(process natter_process)
target_link_options(test_dialler PRIVATE LINKER:--wrap=ares_getaddrinfo,--wrap=fopen)
target_compile_definitions(test_http_corpus PRIVATE NATTER_SOURCE="${CMAKE_SOURCE_DIR}")
target_link_options(test_resolver PRIVATE LINKER:--wrap=ares_init_options,--wrap=fopen)
target_link_options(test_listener_names PRIVATE LINKER:--wrap=getaddrinfo,--wrap=bind)
target_link_libraries(test_tls_seal PRIVATE natter::mbedtls natter::libcrypto)
target_link_libraries(test_tls_handshake PRIVATE natter::mbedtls)
target_link_libraries(test_tls_record_numbers PRIVATE natter::mbedtls natter_tls_keys)
natter_add_test(unit/net/tls/build_fails_without_threading LABELS unit
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/net/tls/build_fails_without_threading ${CMAKE_C_COMPILER} ${MBEDTLS_INCLUDE})
target_link_libraries(test_tls_cost PRIVATE natter::mbedtls natter::libcrypto natter::sodium)
target_link_options(test_tls_cost PRIVATE LINKER:--wrap=send,--wrap=crypto_scalarmult_curve25519)
target_link_libraries(test_tls_trust PRIVATE natter::mbedtls natter::libcrypto natter_tls_keys)
target_link_options(test_tls_trust PRIVATE LINKER:--wrap=time)
natter_unit_tests(websocket natter_out_of_memory natter_websocket natter::zlib)
natter_unit_tests(settings natter_settings)
foreach(folder config auth)
    natter_unit_tests(${folder} natter_out_of_memory natter_broker natter::sodium)
endforeach()
add_subdirectory(broker) # natter_broker_fixture
natter_unit_tests(broker natter_broker_fixture natter_out_of_memory natter_broker)
target_compile_definitions(test_lost PRIVATE NATTER_SOURCE="${CMAKE_SOURCE_DIR}")
natter_unit_tests(broker/output natter_out_of_memory natter_broker)
foreach(folder link leafnode account shard login client cluster delivery session)
    natter_unit_tests(broker/${folder} natter_broker_fixture natter_out_of_memory natter_broker)
endforeach()
natter_unit_tests(features/operator natter_broker_fixture natter_out_of_memory natter_broker natter::sodium)
target_compile_definitions(test_xkey PRIVATE NATTER_VECTORS="${CMAKE_SOURCE_DIR}/tests/support/jwt-vectors")
target_compile_definitions(test_user_claims PRIVATE NATTER_SOURCE="${CMAKE_SOURCE_DIR}")
target_link_options(test_account_links PRIVATE LINKER:--wrap=resolver_open,--wrap=resolver_close,--wrap=resolver_fetch)
target_compile_definitions(test_source PRIVATE NATTER_SOURCE="${CMAKE_SOURCE_DIR}")
foreach(folder redis mqtt http)
    natter_unit_tests(protocols/${folder} natter_broker_fixture natter_out_of_memory natter_broker)
endforeach()
natter_unit_tests(features/values natter_broker_fixture natter_out_of_memory natter_broker natter::jansson)
natter_unit_tests(features/work_queues natter_broker_fixture natter_out_of_memory natter_broker natter::jansson)
natter_unit_tests(monitor/system_account natter_broker_fixture natter_out_of_memory natter_broker)
target_link_options(test_system_requests PRIVATE LINKER:--wrap=system_endpoints_begin,--wrap=request_continue)
natter_unit_tests(monitor natter_broker_fixture natter_broker natter::jansson)
natter_unit_tests(runtime natter_runtime Threads::Threads)
foreach(name test_logins test_settings_cluster)
    target_link_options(${name} PRIVATE LINKER:--wrap=password_fits_hash)
endforeach()
# This test has its own list of modules, which lacks one.
set(list ${CMAKE_SOURCE_DIR}/node/modules.c)
get_source_file_property(has_modules ${list} DIRECTORY ${CMAKE_SOURCE_DIR}/node COMPILE_DEFINITIONS)
list(FILTER has_modules EXCLUDE REGEX HAS_operator)
target_sources(test_without_operator PRIVATE ${list})
target_compile_definitions(test_without_operator PRIVATE ${has_modules} HAS_operator=0)
target_link_libraries(test_connection PRIVATE natter_out_of_memory)
natter_unit_tests(cli natter_cli)
foreach(name test_tls_context test_tls_cost test_tls_handshake test_tls_stream test_settings_tls test_channel_tls test_http_server_tls
        test_connection_memory test_certificate test_route_cert_auth test_connection test_monitoring test_stress)
    target_link_libraries(${name} PRIVATE natter_tls_keys)
endforeach()
add_subdirectory(lookupd) # natter_lookupd_fixture
foreach(folder registry http discovery console server)
    natter_unit_tests(lookupd/${folder} natter_lookupd_fixture natter_out_of_memory natter_lookupd_server
        natter::jansson natter::sodium)
endforeach()
target_link_options(test_access PRIVATE LINKER:--wrap=password_fits_hash)
target_sources(test_dns PRIVATE lookupd/discovery/services.c)
target_sources(test_health PRIVATE lookupd/discovery/programs.c)
target_sources(test_silence PRIVATE lookupd/discovery/programs.c)
target_sources(test_sidecars PRIVATE lookupd/discovery/programs.c)
# These check documents generated from the tables of options.
foreach(name test_settings_table test_lookupd_settings)
    target_compile_definitions(${name} PRIVATE NATTER_DOCS="${CMAKE_SOURCE_DIR}/docs/reference")
endforeach()

# A directory that is not named above, such as that of a new feature, gets the libraries and the fixture of its server.
file(GLOB_RECURSE folders CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} test_*.c)
list(TRANSFORM folders REPLACE "/[^/]*$" "")
list(REMOVE_DUPLICATES folders)
get_directory_property(added_folders added_folders)
list(REMOVE_ITEM folders ${added_folders})
foreach(folder ${folders})
    if(folder MATCHES "^lookupd")
        natter_unit_tests(${folder} natter_lookupd_fixture natter_out_of_memory natter_lookupd_server natter::jansson)
    else()
        natter_unit_tests(${folder} natter_broker_fixture natter_out_of_memory natter_broker natter::jansson)
    endif()
endforeach()

# Checks the harness itself: these programs have errors on purpose, and each must fail with a sanitizer's report.
function(natter_harness_proof what)
    natter_unit_program(harness_${what} support/harness_${what}.c Threads::Threads)
    add_dependencies(natter_threaded_tests harness_${what})
    natter_add_test(unit/harness/${what}_is_caught LABELS unit threads
        COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/support/expect_report $<TARGET_FILE:harness_${what}>)
endfunction()

if(NATTER_SANITIZE MATCHES "address")
    natter_harness_proof(leak)
endif()
# Beside AddressSanitizer, gcc's undefined behaviour reports ignore the log file and only end the process.
if(NATTER_SANITIZE MATCHES "undefined" AND CMAKE_C_COMPILER_ID STREQUAL "Clang")
    natter_harness_proof(overflow)
endif()
if(NATTER_SANITIZE MATCHES "thread")
    natter_harness_proof(race)
endif()
