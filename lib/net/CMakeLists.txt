file(GLOB sources CONFIGURE_DEPENDS *.c */*.c)
add_library(natter_net STATIC ${sources})
target_link_libraries(natter_net
    PUBLIC natter_flags natter_base natter::ev
    PRIVATE natter::cares natter::http_parser natter::mbedtls natter::libcrypto natter::sodium Threads::Threads)
