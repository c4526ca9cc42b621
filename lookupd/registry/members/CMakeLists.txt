file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_members STATIC ${sources})
target_link_libraries(natter_members
    PUBLIC natter_flags natter_catalog)
