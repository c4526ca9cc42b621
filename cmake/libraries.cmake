# The packaged libraries. Each library of the servers becomes an imported target natter::<name>. The libraries that only
# the CLI needs are called PkgConfig::<NAME>. docs/reference/builds.md lists the minimum versions.
find_package(Threads REQUIRED)
find_package(PkgConfig)

if(NATTER_STATIC)
    set(CMAKE_FIND_LIBRARY_SUFFIXES .a)
    # Linked like a library of both servers, because it must come after the -pie of natter_flags. The linker warns that
    # getaddrinfo() loads shared libraries. It does so only for sources other than files and DNS.
    set(NATTER_SERVER_LINK -static-pie -Wl,--no-warnings)
endif()

# --- Look for all libraries first, so that one message can name all that are missing.

set(missing_names "")
set(missing_packages "")

macro(natter_note_missing name package)
    list(APPEND missing_names "${name}")
    list(APPEND missing_packages ${package})
endmacro()

# Asks pkg-config for <modules>, and defines the target PkgConfig::<prefix>. <package> is the name in Debian.
macro(natter_find_module prefix modules package)
    pkg_check_modules(${prefix} QUIET IMPORTED_TARGET ${modules})
    if(NOT ${prefix}_FOUND)
        natter_note_missing("${modules}" ${package})
    endif()
endmacro()

# These two are for libraries without a pkg-config file, and for static archives. They store a path in <variable>.
macro(natter_find_header variable header package)
    find_path(${variable} ${header})
    if(NOT ${variable})
        natter_note_missing(${header} ${package})
    endif()
endmacro()

macro(natter_find_library variable library package)
    find_library(${variable} ${library})
    if(NOT ${variable})
        natter_note_missing(${library} ${package})
    endif()
endmacro()

if(NOT PKG_CONFIG_FOUND)
    natter_note_missing(pkg-config pkg-config)
endif()
natter_find_module(CARES libcares>=1.18 libc-ares-dev)
natter_find_module(JANSSON jansson>=2.14 libjansson-dev)
natter_find_module(CRYPT libcrypt libcrypt-dev)
natter_find_module(SODIUM libsodium libsodium-dev)
natter_find_module(LIBCRYPTO libcrypto>=3.0 libssl-dev)
natter_find_header(EV_INCLUDE ev.h libev-dev)
natter_find_library(EV_LIBRARY ev libev-dev)
natter_find_header(XXHASH_INCLUDE xxhash.h libxxhash-dev)
natter_find_header(ZLIB_INCLUDE zlib.h zlib1g-dev)
natter_find_library(ZLIB_ARCHIVE libz.a zlib1g-dev)
natter_find_header(MBEDTLS_INCLUDE mbedtls/ssl.h libmbedtls-dev)
natter_find_library(MBEDCRYPTO_ARCHIVE libmbedcrypto.a libmbedtls-dev)
natter_find_library(MBEDX509_ARCHIVE libmbedx509.a libmbedtls-dev)
natter_find_library(MBEDTLS_ARCHIVE libmbedtls.a libmbedtls-dev)

# http-parser has no maintainer, so it is only the fallback: see lib/net/http/library.h.
pkg_check_modules(LLHTTP QUIET IMPORTED_TARGET libllhttp>=9.2)
if(NOT LLHTTP_FOUND)
    natter_find_header(HTTP_PARSER_INCLUDE http_parser.h libhttp-parser-dev)
    natter_find_library(HTTP_PARSER_LIBRARY http_parser libhttp-parser-dev)
endif()

# The CLI uses shared libraries also with NATTER_STATIC: libsmartcols has no archive, and the CLI loads libcurl,
# with which it must share its OpenSSL.
set(CMAKE_FIND_LIBRARY_SUFFIXES .so .a)
if(NATTER_CLI)
    natter_find_module(CURL libcurl>=7.87 libcurl4-openssl-dev)
    natter_find_module(SMARTCOLS smartcols libsmartcols-dev)
    natter_find_module(OPENSSL "libssl;libcrypto" libssl-dev)
endif()

if(missing_packages)
    list(REMOVE_DUPLICATES missing_packages)
    list(JOIN missing_packages " " packages)
    list(JOIN missing_names ", " names)
    set(hint "")
    if(NATTER_CLI AND NOT (CURL_FOUND AND SMARTCOLS_FOUND))
        set(hint "To build only the servers, without libcurl and libsmartcols, add -DNATTER_CLI=OFF.\n")
    endif()
    if(libhttp-parser-dev IN_LIST missing_packages)
        string(PREPEND hint "On Debian 13 and newer, install libllhttp-dev instead of libhttp-parser-dev.\n")
    endif()
    message(FATAL_ERROR "These libraries are missing or too old: ${names}\n"
        "On Debian, run \"deploy/install-deps build\", or:\n  apt-get install ${packages}\n"
        "${hint}docs/reference/builds.md lists all libraries and their versions.")
endif()

# --- The targets.

add_library(natter::ev INTERFACE IMPORTED)
target_include_directories(natter::ev SYSTEM INTERFACE ${EV_INCLUDE})
target_link_libraries(natter::ev INTERFACE ${EV_LIBRARY})

add_library(natter::cares ALIAS PkgConfig::CARES)

add_library(natter::jansson ALIAS PkgConfig::JANSSON)

# xxHash is used header only.
add_library(natter::xxhash INTERFACE IMPORTED)
target_include_directories(natter::xxhash SYSTEM INTERFACE ${XXHASH_INCLUDE})

add_library(natter::http_parser INTERFACE IMPORTED)
if(LLHTTP_FOUND)
    message(STATUS "HTTP parser: llhttp ${LLHTTP_VERSION}")
    target_link_libraries(natter::http_parser INTERFACE PkgConfig::LLHTTP)
    target_compile_definitions(natter::http_parser INTERFACE NATTER_LLHTTP)
else()
    message(STATUS "HTTP parser: http-parser, because llhttp 9.2 or newer is not installed")
    target_include_directories(natter::http_parser SYSTEM INTERFACE ${HTTP_PARSER_INCLUDE})
    target_link_libraries(natter::http_parser INTERFACE ${HTTP_PARSER_LIBRARY})
endif()

add_library(natter::crypt ALIAS PkgConfig::CRYPT)

# mbedTLS is linked statically, so that the linker can replace the slow parts of handshakes by lib/net/tls/cost.c.
foreach(name mbedcrypto mbedx509 mbedtls)
    string(TOUPPER ${name} variable)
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
# The linker replaces only calls from one file of mbedTLS to another, and reports nothing if an upgrade removes them.
execute_process(COMMAND ${CMAKE_NM} ${MBEDCRYPTO_ARCHIVE} ${MBEDX509_ARCHIVE} ${MBEDTLS_ARCHIVE}
    OUTPUT_VARIABLE symbols ERROR_QUIET)
foreach(function ${replaced})
    if(NOT symbols MATCHES " U mbedtls_${function}\n")
        message(FATAL_ERROR "This version of mbedTLS does not call mbedtls_${function}() where natter can replace it: see lib/net/tls/cost.h")
    endif()
    target_link_options(natter::mbedtls INTERFACE LINKER:--wrap=mbedtls_${function})
endforeach()
# Only mbedTLS calls these replacements, and it comes after our archives on the linker's command line. Without
# --undefined, the linker would have skipped their files by then.
foreach(function ecp_mul pk_sign x509_crt_parse_der)
    target_link_options(natter::mbedtls INTERFACE LINKER:--undefined=__wrap_mbedtls_${function})
endforeach()

# zlib is linked statically, so that a node without WebSocket compression loads no library for it.
add_library(natter::zlib INTERFACE IMPORTED)
target_include_directories(natter::zlib SYSTEM INTERFACE ${ZLIB_INCLUDE})
target_link_libraries(natter::zlib INTERFACE ${ZLIB_ARCHIVE})

add_library(natter::sodium ALIAS PkgConfig::SODIUM)

# Of OpenSSL's libcrypto, encryption and signatures are used, which are the fastest, and the check of certificates.
# lib/base/libcrypto.h loads it when it is needed. Static binaries cannot do that.
add_library(natter::libcrypto INTERFACE IMPORTED)
if(NATTER_STATIC)
    target_link_libraries(natter::libcrypto INTERFACE PkgConfig::LIBCRYPTO)
    target_compile_definitions(natter::libcrypto INTERFACE NATTER_STATIC)
else()
    target_include_directories(natter::libcrypto SYSTEM INTERFACE ${LIBCRYPTO_INCLUDE_DIRS})
    target_link_libraries(natter::libcrypto INTERFACE ${CMAKE_DL_LIBS})
endif()
