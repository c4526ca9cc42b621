file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_nats STATIC ${sources})
target_link_libraries(natter_nats PUBLIC natter_flags natter_json natter_base PRIVATE natter::sodium)
