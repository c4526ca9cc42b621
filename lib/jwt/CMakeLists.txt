file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_jwt STATIC ${sources})
target_link_libraries(natter_jwt PUBLIC natter_flags natter_base natter_json
    PRIVATE natter::sodium natter::libcrypto natter::mbedcrypto Threads::Threads)
