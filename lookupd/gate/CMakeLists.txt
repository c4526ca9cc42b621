file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_gate STATIC ${sources})
target_link_libraries(natter_lookupd_gate
    PUBLIC natter_registry natter_websocket natter_net natter::ev)
