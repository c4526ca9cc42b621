file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_cluster STATIC ${sources})
target_link_libraries(natter_cluster PUBLIC natter_flags natter_link)
