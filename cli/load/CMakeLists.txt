# The same shared library as libnats uses, also with NATTER_STATIC: the command line needs both.
set(CMAKE_FIND_LIBRARY_SUFFIXES .so .a)
pkg_check_modules(OPENSSL REQUIRED IMPORTED_TARGET GLOBAL libssl libcrypto)

file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_load STATIC ${sources})
target_link_libraries(natter_load PUBLIC natter_flags natter_base PRIVATE PkgConfig::OPENSSL Threads::Threads)
