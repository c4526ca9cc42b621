file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_work_queue STATIC ${sources})
target_link_libraries(natter_work_queue PUBLIC natter_flags natter_delivery)
