file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_gate STATIC ${sources})
target_link_libraries(natter_gate PUBLIC natter_flags natter_members)
