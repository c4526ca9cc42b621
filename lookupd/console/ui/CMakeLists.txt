# Writes ui_files.c, the table of the web UI's files. CMake runs again when a file changes, as its ETag is a hash.
set(type_html "text/html; charset=utf-8")
set(type_css "text/css; charset=utf-8")
set(type_js "text/javascript; charset=utf-8")
set(type_svg "image/svg+xml")

file(GLOB paths CONFIGURE_DEPENDS files/*)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${paths})
set(arrays "")
set(rows "")
foreach(path ${paths})
    cmake_path(GET path FILENAME name)
    string(REGEX MATCH "[^.]*$" extension ${name})
    if(NOT DEFINED type_${extension})
        message(FATAL_ERROR "${path}: add the content type of .${extension} files to ${CMAKE_CURRENT_LIST_FILE}")
    endif()
    file(SHA256 ${path} hash)
    string(SUBSTRING ${hash} 0 16 hash)
    string(MAKE_C_IDENTIFIER file_${name} array)
    string(APPEND arrays "static const unsigned char ${array}[] = {\n#embed <${name}>\n};\n")
    string(APPEND rows "    UI_FILE(\"${name}\", \"${type_${extension}}\", \"${hash}\", ${array}),\n")
endforeach()
file(CONFIGURE OUTPUT ui_files.c CONTENT [[
#include "lookupd/console/ui/ui_files.h"

@arrays@
const struct ui_file ui_files[] = {
@rows@};
const size_t ui_file_count = sizeof ui_files / sizeof *ui_files;
]])

file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(natter_lookupd_ui STATIC ${sources} ${CMAKE_CURRENT_BINARY_DIR}/ui_files.c)
target_compile_options(natter_lookupd_ui PRIVATE --embed-dir=${CMAKE_CURRENT_SOURCE_DIR}/files)
target_link_libraries(natter_lookupd_ui PUBLIC natter_flags natter_net natter_base)
