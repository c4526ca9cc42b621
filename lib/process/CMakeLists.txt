file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_process STATIC ${sources})
target_link_libraries(natter_process PUBLIC natter_flags natter_net natter_base natter::ev PRIVATE natter_json)
