file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_operator STATIC ${sources})
target_link_libraries(natter_operator PUBLIC natter_flags natter_system_account)
