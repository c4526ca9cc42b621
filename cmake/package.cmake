# Debian packages, one for each binary:
#
#     cmake -B build/package -G Ninja
#     cmake --build build/package --target package
#
# natter (CLI and documentation), natter-node and natter-lookupd. Each contains the files of one component of
# install.cmake. deploy/debian has the scripts that run when a server's package is installed or removed.
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME natter)
set(CPACK_PACKAGE_VENDOR natter)
set(CPACK_PACKAGE_CONTACT "The natter developers <natter@localhost>" CACHE STRING "Maintainer of the packages")
set(CPACK_COMPONENTS_ALL node lookupd)
if(NATTER_CLI)
    list(PREPEND CPACK_COMPONENTS_ALL cli)
endif()
set(CPACK_STRIP_FILES ON)
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
    OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)

set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_RELEASE 1)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

set(server_depends "systemd | systemd-standalone-sysusers | systemd-sysusers")
if(NOT NATTER_BUNDLE)
    set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
    # libssl3 has the libcrypto that lib/base/libcrypto.h loads, so SHLIBDEPS does not find it.
    string(APPEND server_depends ", libssl3t64 | libssl3")
    set(CPACK_DEBIAN_CLI_PACKAGE_DEPENDS "libcurl4t64 | libcurl4") # the same for cli/query/transfer.c
endif()

set(CPACK_DEBIAN_CLI_PACKAGE_NAME natter)
set(CPACK_COMPONENT_CLI_DESCRIPTION "publish/subscribe system: command line and documentation
natter publishes, subscribes, sends and answers requests, and shows the nodes,
subjects and services of a cluster.")

function(natter_package server description)
    set(SERVER ${server})
    set(package natter-${server})
    string(TOUPPER ${server} component)
    set(control ${CMAKE_BINARY_DIR}/debian/${package})
    foreach(script postinst prerm postrm)
        configure_file(deploy/debian/${script}.in ${control}/${script} @ONLY
            FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
    endforeach()
    configure_file(deploy/debian/conffiles.in ${control}/conffiles @ONLY
        FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)

    set(CPACK_DEBIAN_${component}_PACKAGE_NAME ${package} PARENT_SCOPE)
    set(CPACK_COMPONENT_${component}_DESCRIPTION "${description}" PARENT_SCOPE)
    set(CPACK_DEBIAN_${component}_PACKAGE_DEPENDS "${server_depends}" PARENT_SCOPE)
    set(CPACK_DEBIAN_${component}_PACKAGE_SUGGESTS "natter, logrotate" PARENT_SCOPE)
    set(CPACK_DEBIAN_${component}_PACKAGE_CONTROL_EXTRA
        "${control}/postinst;${control}/prerm;${control}/postrm;${control}/conffiles" PARENT_SCOPE)
endfunction()

natter_package(node "publish/subscribe system: node that carries messages
natter-node is a message broker that can run alone or in a cluster. It speaks
the NATS protocols, so every NATS client works with it unchanged.")
natter_package(lookupd "publish/subscribe system: lookup daemon
natter-lookupd connects the nodes of a natter cluster, and sends each client to
the best of them. A cluster also works without it.")

include(CPack)
