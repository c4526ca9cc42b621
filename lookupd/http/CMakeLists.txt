file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_http STATIC ${sources})
target_link_libraries(natter_lookupd_http
    PUBLIC natter_registry natter_net)
