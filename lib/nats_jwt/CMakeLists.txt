file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_nats_jwt STATIC ${sources})
target_link_libraries(natter_nats_jwt PUBLIC natter_flags natter_jwt natter_nats PRIVATE natter::sodium)
