file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_choice STATIC ${sources})
target_link_libraries(natter_choice
    PUBLIC natter_members)
