# cmake -D FILES_DIR=... -D OUTPUT=... -P embed.cmake: writes the files in FILES_DIR as a C file that defines ui_files.
set(type_html "text/html; charset=utf-8")
set(type_css "text/css; charset=utf-8")
set(type_js "text/javascript; charset=utf-8")
set(type_svg "image/svg+xml")

set(arrays "")
set(rows "")
set(count 0)
file(GLOB paths ${FILES_DIR}/*)
list(SORT paths)
foreach(path ${paths})
    get_filename_component(name ${path} NAME)
    get_filename_component(extension ${path} LAST_EXT)
    string(SUBSTRING ${extension} 1 -1 extension)
    if(NOT DEFINED type_${extension})
        message(FATAL_ERROR "${path}: embed.cmake does not know the type of .${extension} files")
    endif()

    file(SHA256 ${path} hash)
    string(SUBSTRING ${hash} 0 16 hash)
    file(READ ${path} bytes HEX)
    string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
    string(APPEND arrays "static const unsigned char file_${count}[] = {${bytes}};\n")
    string(APPEND rows
        "    {\"${name}\", \"${type_${extension}}\", \"\\\"${hash}\\\"\", UI_FIELDS(\"${hash}\"), file_${count}, sizeof file_${count}},\n")
    math(EXPR count "${count} + 1")
endforeach()

file(WRITE ${OUTPUT} "#include \"lookupd/console/ui/ui_files.h\"\n\n${arrays}
const struct ui_file ui_files[] = {\n${rows}};
const size_t ui_file_count = ${count};\n")
