file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_relay STATIC ${sources})
target_link_libraries(natter_lookupd_relay
    PUBLIC natter_flags natter_http_nats natter_registry natter_net natter_base
    PRIVATE natter::ev)
