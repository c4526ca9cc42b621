# natter_flags: the one place where compiler and linker flags are chosen. Every target links it.
if(NOT (CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 16)
   AND NOT (CMAKE_C_COMPILER_ID STREQUAL "Clang" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 22))
    message(FATAL_ERROR "natter needs GCC 16 or clang 22, but ${CMAKE_C_COMPILER} is version "
        "${CMAKE_C_COMPILER_VERSION}: see \"Toolchain\" in docs/guides/install.md.")
endif()

add_library(natter_flags INTERFACE)

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

# Assertions stay on in every build: a node that has found a bug in itself must stop rather than deliver wrong messages.
# So these flags replace CMake's defaults, which define NDEBUG.
set(CMAKE_C_FLAGS_RELEASE "-O2 -g1")
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g")
set(CMAKE_C_FLAGS_MINSIZEREL "-Os")
if(CMAKE_C_FLAGS MATCHES NDEBUG) # from the CFLAGS of a distribution
    target_compile_options(natter_flags INTERFACE -UNDEBUG)
endif()

if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "Debug, Release, RelWithDebInfo or MinSizeRel" FORCE)
endif()
string(TOUPPER ${CMAKE_BUILD_TYPE} build_type)

# Compile once what several build trees and checkouts share: to the compiler they all stand in the same place, which
# keeps the paths of whoever built a binary out of it, too. (gdb finds the sources when it is started in their root.)
# With CCACHE_DEPEND, a file that is not in the cache is preprocessed once instead of twice.
find_program(NATTER_CCACHE ccache)
if(NATTER_CCACHE AND NOT CMAKE_C_COMPILER_LAUNCHER)
    set(CMAKE_C_COMPILER_LAUNCHER env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_DEPEND=1 ${NATTER_CCACHE})
endif()
# ccache also compares the build directory, so a preset that is to share the objects of another maps it to that one's.
if(NOT NATTER_PREFIX_MAP)
    set(NATTER_PREFIX_MAP ${CMAKE_SOURCE_DIR}=.)
endif()
target_compile_options(natter_flags INTERFACE -ffile-prefix-map=${NATTER_PREFIX_MAP})

target_compile_definitions(natter_flags INTERFACE _GNU_SOURCE)
target_include_directories(natter_flags INTERFACE ${CMAKE_SOURCE_DIR})
# Each new compiler has new warnings, and those must not stop a user's build. So -Werror is off by default.
target_compile_options(natter_flags INTERFACE
    -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wvla -Wstrict-prototypes
    -Wmissing-prototypes $<$<BOOL:${NATTER_WERROR}>:-Werror> -fno-strict-aliasing -fno-omit-frame-pointer)

if(NATTER_SANITIZE)
    set(CMAKE_C_FLAGS_DEBUG "-O1 -g1") # without -O1, tests take more than twice as long
    target_compile_options(natter_flags INTERFACE
        -fsanitize=${NATTER_SANITIZE} -fno-sanitize-recover=all)
    target_link_options(natter_flags INTERFACE -fsanitize=${NATTER_SANITIZE})
    target_compile_definitions(natter_flags INTERFACE NATTER_POISONS) # see lib/base/poison.h
    # Hundreds of binaries, each with a sanitizer's runtime in it: with lld they are linked four times as fast.
    find_program(NATTER_LLD ld.lld-22)
    if(NATTER_LLD AND CMAKE_C_COMPILER_ID STREQUAL "Clang")
        target_link_options(natter_flags INTERFACE --ld-path=${NATTER_LLD})
    endif()
elseif(build_type MATCHES "^(RELEASE|RELWITHDEBINFO|MINSIZEREL)$")
    string(APPEND CMAKE_C_FLAGS_${build_type} " -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2") # works only with -O
    target_compile_options(natter_flags INTERFACE -fPIE -fstack-protector-strong -fstack-clash-protection)
    target_link_options(natter_flags INTERFACE -pie -Wl,-z,relro,-z,now,-z,noexecstack)
endif()

if(NATTER_COVERAGE)
    set(CMAKE_C_FLAGS_DEBUG "-O1 -g1")
    add_compile_options(--coverage -fprofile-update=atomic) # tests/CMakeLists.txt removes them for the tests
    target_link_options(natter_flags INTERFACE --coverage)
endif()

if(NATTER_FUZZ)
    target_compile_options(natter_flags INTERFACE -fsanitize=fuzzer-no-link)
endif()
