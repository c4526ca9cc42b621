# NATTER_BUNDLE: the installed binaries need no libraries of the system. deploy/bundle/README.md explains how.
if(NOT NATTER_STATIC)
    message(FATAL_ERROR "NATTER_BUNDLE also needs -DNATTER_STATIC=ON")
endif()

foreach(program natter natter-node natter-lookupd)
    target_sources(${program} PRIVATE ${CMAKE_SOURCE_DIR}/deploy/bundle/name_lookup.c)
endforeach()

add_executable(natter-launcher deploy/bundle/launcher.c)
target_link_libraries(natter-launcher PRIVATE natter_flags natter_base ${NATTER_SERVER_LINK})
set(bundle ${CMAKE_BINARY_DIR}/bundle)
set_target_properties(natter-launcher PROPERTIES OUTPUT_NAME natter RUNTIME_OUTPUT_DIRECTORY ${bundle}/bin)

add_custom_command(OUTPUT ${bundle}/licences/README.txt
    COMMAND ${CMAKE_SOURCE_DIR}/deploy/bundle/collect ${CMAKE_BINARY_DIR} ${CMAKE_C_COMPILER}
    DEPENDS natter deploy/bundle/collect COMMENT "Collecting libraries and their licences")
add_custom_target(natter_bundle ALL DEPENDS ${bundle}/licences/README.txt)

# The launcher knows these paths, so they do not follow GNUInstallDirs.
install(TARGETS natter-launcher RUNTIME DESTINATION bin COMPONENT cli)
install(TARGETS natter RUNTIME DESTINATION lib/natter/bin COMPONENT cli)
install(DIRECTORY ${bundle}/lib/ DESTINATION lib/natter USE_SOURCE_PERMISSIONS COMPONENT cli)

install(DIRECTORY ${bundle}/licences DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT cli)
foreach(server node lookupd)
    install(DIRECTORY ${bundle}/licences DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/natter-${server} COMPONENT ${server})
endforeach()
