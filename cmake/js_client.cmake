# Joins the modules of lib/js/src into the one that nodes serve, js_client/natter.js in the build directory.
# lib/js/README.md has the rules that this imposes on them.
block(PROPAGATE NATTER_EMBED_JS_CLIENT)
    set(directory ${CMAKE_SOURCE_DIR}/lib/js)
    file(GLOB paths CONFIGURE_DEPENDS ${directory}/src/*.js)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${directory}/natter.js ${paths})

    file(READ ${directory}/natter.js joined)
    string(REGEX REPLACE " from \"[^\"]*\";" ";" joined "${joined}")
    foreach(path ${paths})
        file(READ ${path} text)
        string(REGEX REPLACE "\n *(/\\*\\*[^*]*(\\*[^/][^*]*)*\\*/|//[^\n]*)" "" text "${text}")
        string(REGEX REPLACE "\nimport {[^}]*} from \"[^\"]*\";" "" text "${text}")
        string(REPLACE "\nexport " "\n" text "${text}")
        string(REGEX REPLACE "\n\n+" "\n\n" text "${text}")
        string(APPEND joined "\n${text}")
    endforeach()
    file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/js_client/natter.js CONTENT "@joined@" @ONLY)

    # The options for a file that uses #embed "natter.js". The hash is for ccache, which ignores embedded files.
    string(SHA256 hash "${joined}")
    set(NATTER_EMBED_JS_CLIENT --embed-dir=${CMAKE_BINARY_DIR}/js_client -DJS_CLIENT_SHA256=${hash})
endblock()
