# Compiles the files of the web page into the program.
file(GLOB page_files CONFIGURE_DEPENDS files/*)
set(page_source ${CMAKE_CURRENT_BINARY_DIR}/page_files.c)
add_custom_command(OUTPUT ${page_source}
    COMMAND ${CMAKE_COMMAND} -D FOLDER=${CMAKE_CURRENT_SOURCE_DIR}/files -D OUTPUT=${page_source}
        -P ${CMAKE_CURRENT_SOURCE_DIR}/embed.cmake
    DEPENDS ${page_files} embed.cmake
    COMMENT "Embedding the web page"
    VERBATIM)

file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_page STATIC ${sources} ${page_source})
target_link_libraries(natter_lookupd_page PUBLIC natter_flags natter_net natter_base)
