file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_mqtt_session STATIC ${sources})
target_link_libraries(natter_mqtt_session PUBLIC natter_flags natter_session natter_mqtt)
