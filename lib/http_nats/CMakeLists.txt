file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_http_nats STATIC ${sources})
target_link_libraries(natter_http_nats PUBLIC natter_flags natter_net natter_nats natter_json PRIVATE natter::sodium)
