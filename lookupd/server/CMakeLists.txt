file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_server STATIC ${sources})
target_link_libraries(natter_lookupd_server
    PUBLIC natter_lookupd_discovery natter_lookupd_console natter_settings)
