# Uses only the parts of lib/net that read addresses: no sockets and no event loop.
file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_dns STATIC ${sources})
# resolv is a part of the C library.
target_link_libraries(natter_lookupd_dns PUBLIC natter_registry natter_net resolv)
