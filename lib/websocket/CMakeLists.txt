file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_websocket STATIC ${sources})
target_link_libraries(natter_websocket PUBLIC natter_flags natter_net natter_nats PRIVATE natter::mbedtls natter::zlib Threads::Threads)
