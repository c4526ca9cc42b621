cmake_minimum_required(VERSION 4.4)

file(STRINGS lib/nats/version.h release REGEX "^#define NATTER_RELEASE ")
string(REGEX MATCH "[0-9.]+" release "${release}")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS lib/nats/version.h)
project(natter VERSION ${release} LANGUAGES C)

option(NATTER_TESTS "Build the unit and system tests (needs Criterion); the presets turn this on" OFF)
option(NATTER_CLI "Build the CLI (needs libcurl and libsmartcols)" ON)
option(NATTER_WERROR "Treat warnings as errors; tests/run --ci and --all turn this on" OFF)
option(NATTER_STATIC "Link natter-node and natter-lookupd without shared libraries" OFF)
option(NATTER_BUNDLE "Install natter with its shared libraries, for a release (needs Debian and NATTER_STATIC)" OFF)
option(NATTER_FUZZ "Build the fuzz targets (needs clang)" OFF)
option(NATTER_COVERAGE "Count which lines of the programs run (needs gcc)" OFF)
set(NATTER_SANITIZE "" CACHE STRING "Sanitizers for every target, as -fsanitize= takes them")

if(NOT NATTER_CLI AND (NATTER_TESTS OR NATTER_FUZZ OR NATTER_BUNDLE))
    message(FATAL_ERROR
        "NATTER_TESTS, NATTER_FUZZ and NATTER_BUNDLE need the CLI: turn them off, or NATTER_CLI on")
endif()

set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/cmake)

include(cmake/flags.cmake)     # natter_flags: language, warnings, hardening, sanitizers
include(cmake/libraries.cmake) # natter::ev, natter::jansson, natter::xxhash ... found once
include(cmake/js_client.cmake) # the JavaScript client, as one module

# Each directory is one target and links only what it may include: the build enforces the map in
# docs/architecture.md.
add_subdirectory(lib/base)
add_subdirectory(lib/json)
add_subdirectory(lib/jwt)
add_subdirectory(lib/login)
add_subdirectory(lib/nats)
add_subdirectory(lib/net)
add_subdirectory(lib/process)
add_subdirectory(lib/websocket)
add_subdirectory(lib/settings)
add_subdirectory(node)
add_subdirectory(lookupd)
if(NATTER_CLI)
    add_subdirectory(cli)
endif()

include(cmake/install.cmake) # cmake --install
include(cmake/package.cmake) # Debian packages, by cpack

# clangd looks for build/compile_commands.json: the one of the preset that was configured last.
if(EXISTS ${CMAKE_SOURCE_DIR}/build AND NOT CMAKE_BINARY_DIR STREQUAL "${CMAKE_SOURCE_DIR}/build")
    file(CREATE_LINK ${CMAKE_BINARY_DIR}/compile_commands.json
        ${CMAKE_SOURCE_DIR}/build/compile_commands.json RESULT ignored SYMBOLIC)
endif()

enable_testing()
if(NATTER_TESTS OR NATTER_FUZZ)
    add_subdirectory(tests)
endif()
