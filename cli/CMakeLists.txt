add_subdirectory(load) # a library of its own, for tests/bench

# Everything except main.c is a library, so that tests can link it.
file(GLOB sources CONFIGURE_DEPENDS *.c base/*.c print/*.c client/*.c query/*.c commands/*/*.c commands/*/*/*.c)
list(REMOVE_ITEM sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c)
add_library(natter_cli STATIC ${sources})
target_link_libraries(natter_cli
    PUBLIC natter_flags natter_nats natter_load natter_base natter::jansson natter::ev
    PRIVATE natter_jwt natter_login PkgConfig::OPENSSL PkgConfig::SMARTCOLS natter::sodium ${CMAKE_DL_LIBS})
target_include_directories(natter_cli SYSTEM PUBLIC ${CURL_INCLUDE_DIRS}) # query/transfer.c loads the library

add_executable(natter main.c)
target_link_libraries(natter PRIVATE natter_cli
    natter::crypt natter::sodium natter::xxhash PkgConfig::OPENSSL PkgConfig::SMARTCOLS) # --version
