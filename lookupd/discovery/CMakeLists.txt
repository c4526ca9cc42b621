file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_discovery STATIC ${sources})
target_link_libraries(natter_lookupd_discovery
    PUBLIC natter_lookupd_http natter::ev
    PRIVATE resolv)
