add_subdirectory(ui)

file(GLOB sources CONFIGURE_DEPENDS access/*.c api/*.c relay/*.c)
add_library(natter_lookupd_console STATIC ${sources})
target_link_libraries(natter_lookupd_console
    PUBLIC natter_lookupd_http natter_lookupd_ui natter_login natter::ev
    PRIVATE natter::sodium Threads::Threads)
