add_subdirectory(registry)
add_subdirectory(http)
add_subdirectory(discovery)
add_subdirectory(console)
add_subdirectory(server)

add_executable(natter-lookupd main.c)
target_link_libraries(natter-lookupd PRIVATE natter_lookupd_server natter::ev ${NATTER_SERVER_LINK})
