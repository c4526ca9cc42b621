file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_mqtt STATIC ${sources})
target_link_libraries(natter_mqtt PUBLIC natter_flags natter_base)
