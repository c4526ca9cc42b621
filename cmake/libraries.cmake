# The packaged libraries, each as one imported target natter::<name>.
find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)

if(NATTER_STATIC)
    set(CMAKE_FIND_LIBRARY_SUFFIXES .a)
    # Linked like a library of both servers, because it must come after the -pie of natter_flags. The linker warns that
    # getaddrinfo() loads shared libraries. It does so only for sources other than files and DNS.
    set(NATTER_SERVER_LINK -static-pie -Wl,--no-warnings)
endif()

# libev ships no pkg-config file.
find_path(EV_INCLUDE ev.h REQUIRED)
find_library(EV_LIBRARY ev REQUIRED)
add_library(natter::ev INTERFACE IMPORTED)
target_include_directories(natter::ev SYSTEM INTERFACE ${EV_INCLUDE})
target_link_libraries(natter::ev INTERFACE ${EV_LIBRARY})

pkg_check_modules(CARES REQUIRED IMPORTED_TARGET libcares>=1.18)
add_library(natter::cares ALIAS PkgConfig::CARES)

pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson>=2.14)
add_library(natter::jansson ALIAS PkgConfig::JANSSON)

# xxHash is used header only.
find_path(XXHASH_INCLUDE xxhash.h REQUIRED)
add_library(natter::xxhash INTERFACE IMPORTED)
target_include_directories(natter::xxhash SYSTEM INTERFACE ${XXHASH_INCLUDE})

# http-parser ships no pkg-config file.
find_path(HTTP_PARSER_INCLUDE http_parser.h REQUIRED)
find_library(HTTP_PARSER_LIBRARY http_parser REQUIRED)
add_library(natter::http_parser INTERFACE IMPORTED)
target_include_directories(natter::http_parser SYSTEM INTERFACE ${HTTP_PARSER_INCLUDE})
target_link_libraries(natter::http_parser INTERFACE ${HTTP_PARSER_LIBRARY})

pkg_check_modules(CRYPT REQUIRED IMPORTED_TARGET libcrypt)
add_library(natter::crypt ALIAS PkgConfig::CRYPT)

# mbedTLS 2.28 ships no pkg-config file. It is linked statically, so that the linker can replace the slow
# parts of handshakes by lib/net/tls/cost.c.
find_path(MBEDTLS_INCLUDE mbedtls/ssl.h REQUIRED)
foreach(name mbedcrypto mbedx509 mbedtls)
    string(TOUPPER ${name} variable)
    find_library(${variable}_ARCHIVE lib${name}.a REQUIRED)
    add_library(natter::${name} STATIC IMPORTED)
    set_target_properties(natter::${name} PROPERTIES IMPORTED_LOCATION ${${variable}_ARCHIVE})
endforeach()
target_include_directories(natter::mbedcrypto SYSTEM INTERFACE ${MBEDTLS_INCLUDE})
# mbedTLS 3.x hides fields that are public in 2.28.
target_compile_definitions(natter::mbedcrypto INTERFACE MBEDTLS_ALLOW_PRIVATE_ACCESS)
target_link_libraries(natter::mbedx509 INTERFACE natter::mbedcrypto)
target_link_libraries(natter::mbedtls INTERFACE natter::mbedx509)
set(replaced ecp_group_load ecp_mul ecp_mul_restartable ecdsa_read_signature pk_parse_subpubkey pk_sign
    x509_crt_parse_der x509_crt_verify_restartable)
if(EXISTS ${MBEDTLS_INCLUDE}/mbedtls/build_info.h) # version 3
    list(APPEND replaced pk_sign_ext)
endif()
# The linker replaces only calls from one file of mbedTLS to another, and reports nothing if an update removes them.
execute_process(COMMAND ${CMAKE_NM} ${MBEDCRYPTO_ARCHIVE} ${MBEDX509_ARCHIVE} ${MBEDTLS_ARCHIVE}
    OUTPUT_VARIABLE symbols ERROR_QUIET)
foreach(function ${replaced})
    if(NOT symbols MATCHES " U mbedtls_${function}\n")
        message(FATAL_ERROR "This version of mbedTLS does not call mbedtls_${function}() where natter can replace it: see lib/net/tls/cost.h")
    endif()
    target_link_options(natter::mbedtls INTERFACE LINKER:--wrap=mbedtls_${function})
endforeach()
# Which nothing else calls for in each program that reads a key or a certificate.
foreach(function ecp_mul pk_sign x509_crt_parse_der)
    target_link_options(natter::mbedtls INTERFACE LINKER:--undefined=__wrap_mbedtls_${function})
endforeach()

# zlib is linked statically, so that a node without WebSocket compression loads no library for it.
find_path(ZLIB_INCLUDE zlib.h REQUIRED)
find_library(ZLIB_ARCHIVE libz.a REQUIRED)
add_library(natter::zlib INTERFACE IMPORTED)
target_include_directories(natter::zlib SYSTEM INTERFACE ${ZLIB_INCLUDE})
target_link_libraries(natter::zlib INTERFACE ${ZLIB_ARCHIVE})

pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)
add_library(natter::sodium ALIAS PkgConfig::SODIUM)

# Of OpenSSL's libcrypto, encryption and signatures are used, which are the fastest, and the check of certificates.
# lib/base/libcrypto.h loads it when it is needed. Static programs cannot do that.
pkg_check_modules(LIBCRYPTO REQUIRED IMPORTED_TARGET libcrypto)
add_library(natter::libcrypto INTERFACE IMPORTED)
if(NATTER_STATIC)
    target_link_libraries(natter::libcrypto INTERFACE PkgConfig::LIBCRYPTO)
    target_compile_definitions(natter::libcrypto INTERFACE NATTER_STATIC)
else()
    target_include_directories(natter::libcrypto SYSTEM INTERFACE ${LIBCRYPTO_INCLUDE_DIRS})
    target_link_libraries(natter::libcrypto INTERFACE ${CMAKE_DL_LIBS})
endif()
