file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_json STATIC ${sources})
target_link_libraries(natter_json PUBLIC natter_flags natter_base natter::jansson)
