file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_link STATIC ${sources})
target_link_libraries(natter_link PUBLIC natter_flags natter_client)
