# Compiles the files of the web UI into the binary.
file(GLOB ui_files CONFIGURE_DEPENDS files/*)
set(ui_source ${CMAKE_CURRENT_BINARY_DIR}/ui_files.c)
add_custom_command(OUTPUT ${ui_source}
    COMMAND ${CMAKE_COMMAND} -D FILES_DIR=${CMAKE_CURRENT_SOURCE_DIR}/files -D OUTPUT=${ui_source}
        -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
    DEPENDS ${ui_files} embed.cmake
    COMMENT "Embedding the web UI"
    VERBATIM)

file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_ui STATIC ${sources} ${ui_source})
target_link_libraries(natter_lookupd_ui PUBLIC natter_flags natter_net natter_base)
