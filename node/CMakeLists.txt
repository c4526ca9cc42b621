# The broker and its modules call each other through tables, so they form one library. tests/tools/tidy/run checks which
# directory may include which.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS config/*.c auth/*.c broker/*.c monitor/*.c)
list(FILTER sources EXCLUDE REGEX /auth/certificate\\.c$)
add_library(natter_broker STATIC modules.c ${sources})
target_link_libraries(natter_broker
    PUBLIC natter_flags natter_nats natter_jwt natter_login natter_settings natter_websocket
    PRIVATE natter::ev natter::sodium natter_certificate)

# Only this file gets the flags of mbedTLS, so that builds with different versions share the others in ccache.
add_library(natter_certificate OBJECT auth/certificate.c)
target_link_libraries(natter_certificate PRIVATE natter_flags natter::mbedx509)

# Each directory in protocols and features is a module, and has an option such as NATTER_WITH_REDIS.
option(NATTER_MODULES "The default of all NATTER_WITH_ options, in a new build directory" ON)
file(GLOB dirs CONFIGURE_DEPENDS protocols/* features/*)
foreach(dir ${dirs})
    if(NOT IS_DIRECTORY ${dir})
        continue()
    endif()
    get_filename_component(name ${dir} NAME)
    string(TOUPPER NATTER_WITH_${name} with)
    option(${with} "Build natter-node with the module ${name}" ${NATTER_MODULES})
    set_property(SOURCE modules.c APPEND PROPERTY COMPILE_DEFINITIONS HAS_${name}=$<BOOL:${${with}}>)
    if(${with})
        file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${dir}/*.c)
        target_sources(natter_broker PRIVATE ${sources})
    elseif(NATTER_TESTS)
        message(FATAL_ERROR "The tests need all modules: add -DNATTER_TESTS=OFF, or -D${with}=ON")
    endif()
endforeach()
set_property(SOURCE protocols/http/http_request.c PROPERTY COMPILE_OPTIONS ${NATTER_EMBED_JS_CLIENT})

file(GLOB_RECURSE sources CONFIGURE_DEPENDS runtime/*.c)
add_library(natter_runtime STATIC ${sources})
target_link_libraries(natter_runtime
    PUBLIC natter_broker natter_websocket
    PRIVATE natter::ev natter::sodium Threads::Threads)

add_executable(natter-node main.c)
target_link_libraries(natter-node PRIVATE natter_runtime natter::ev ${NATTER_SERVER_LINK})
