file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_client STATIC ${sources})
target_link_libraries(natter_client PUBLIC natter_flags natter_broker_login)
