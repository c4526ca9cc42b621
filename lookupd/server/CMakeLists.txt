file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_server STATIC ${sources})
target_link_libraries(natter_lookupd_server
    PUBLIC natter_flags natter_lookupd_access natter_lookupd_relay natter_lookupd_dns natter_lookupd_page natter_lookupd_api natter_registry natter_settings natter_websocket natter_net natter_base
    PRIVATE natter::ev)
