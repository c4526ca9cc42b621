file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_services STATIC ${sources})
target_link_libraries(natter_services PUBLIC natter_flags natter_nats natter_base)
