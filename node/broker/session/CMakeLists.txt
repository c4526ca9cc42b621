file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_session STATIC ${sources})
target_link_libraries(natter_session PUBLIC natter_flags natter_operator)
