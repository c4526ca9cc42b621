file(GLOB sources CONFIGURE_DEPENDS *.c */*.c)
add_library(natter_runtime STATIC ${sources})
target_link_libraries(natter_runtime
    PUBLIC natter_flags natter_monitor natter_broker natter_settings natter_websocket natter_http_nats natter_net natter_base
    PRIVATE natter::ev natter::sodium Threads::Threads)
