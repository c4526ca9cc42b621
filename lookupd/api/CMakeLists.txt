# Uses only the parts of lib/net that parse requests: no sockets and no event loop.
file(GLOB sources CONFIGURE_DEPENDS *.c discovery/*.c)
add_library(natter_lookupd_api STATIC ${sources})
target_link_libraries(natter_lookupd_api PUBLIC natter_registry natter_net)
