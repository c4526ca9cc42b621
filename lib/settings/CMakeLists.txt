file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_settings STATIC ${sources})
target_link_libraries(natter_settings
    PUBLIC natter_flags natter_process natter_net natter_base
    PRIVATE natter::jansson natter::cares
        natter::crypt natter::http_parser natter::libcrypto natter::mbedtls natter::sodium natter::xxhash) # --version
