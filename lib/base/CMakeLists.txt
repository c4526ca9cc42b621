# CMake finds the sources itself: a new pair of files needs no edit here.
file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_base STATIC ${sources})
target_link_libraries(natter_base PUBLIC natter_flags PRIVATE natter::xxhash natter::libcrypto m Threads::Threads)
