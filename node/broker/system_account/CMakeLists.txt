file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_system_account STATIC ${sources})
target_link_libraries(natter_system_account PUBLIC natter_flags natter_work_queue)
