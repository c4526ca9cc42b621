file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_load STATIC ${sources})
target_link_libraries(natter_load PUBLIC natter_flags natter_nats natter_base PkgConfig::OPENSSL PRIVATE Threads::Threads)
