# Compiles js_client/natter.js into the node. CMake runs again when that file changes.
set(js_client ${CMAKE_CURRENT_LIST_DIR}/js_client/natter.js)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${js_client})
file(READ ${js_client} source)
# Only the served copy may use import.meta: React Native rejects it, and bundlers give it the URL of their output.
string(REPLACE [[DEFAULT_URL = "/"]] [[DEFAULT_URL = import.meta.url.replace(/[^/]*$/, "")]] source "${source}")
string(HEX "${source}" bytes)
string(REGEX REPLACE "(..)" "0x\\1," bytes "${bytes}")
file(CONFIGURE OUTPUT http_js_client.c CONTENT
    "#include \"node/protocols/http/http_client.h\"\n\nconst unsigned char http_js_client[] = {${bytes}0};\n")
target_sources(natter_broker PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/http_js_client.c)
