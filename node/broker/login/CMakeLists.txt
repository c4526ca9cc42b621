file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_broker_login STATIC ${sources})
target_link_libraries(natter_broker_login PUBLIC natter_flags natter_shard)
