# Users, accounts, permissions and limits. No sockets, threads or clients here. libsodium checks signatures,
# and mbedTLS reads certificates.
file(GLOB sources CONFIGURE_DEPENDS *.c operator/*.c)
add_library(natter_auth STATIC ${sources})
target_link_libraries(natter_auth
    PUBLIC natter_flags natter_nats natter_jwt natter_nats_jwt natter_login natter_base
    PRIVATE natter_mqtt natter::sodium natter::mbedx509)
