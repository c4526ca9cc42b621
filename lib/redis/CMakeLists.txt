file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_redis STATIC ${sources})
target_link_libraries(natter_redis PUBLIC natter_flags natter_nats natter_base)
