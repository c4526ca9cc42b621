file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_visit STATIC ${sources})
target_link_libraries(natter_lookupd_visit
    PUBLIC natter_flags natter_lookupd_api natter_registry natter_net natter_base
    PRIVATE natter::ev)
