# What `cmake --install` installs. docs/guides/install.md shows how to use it.
#
#     cmake --install build/release --prefix /usr/local
#     cmake --install build/release --component node        # only natter-node; also lookupd and cli
#
# The components are also the Debian packages: cmake/package.cmake.
include(GNUInstallDirs)

if(NATTER_BUNDLE)
    include(cmake/bundle.cmake)
elseif(NATTER_CLI)
    install(TARGETS natter RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT cli)
endif()
install(FILES README.md CHANGELOG.md CONTRIBUTING.md DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT cli)
install(DIRECTORY docs DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT cli)
# The guides link to these files as ../../deploy/monitoring.
install(FILES deploy/monitoring/prometheus.yaml deploy/helm/natter/files/alerts.yaml
    deploy/helm/natter/files/dashboard.json DESTINATION ${CMAKE_INSTALL_DOCDIR}/deploy/monitoring COMPONENT cli)
install(FILES deploy/debian/copyright DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT cli)

# The binaries write their manual pages and completions from the tables of their --help, so they must be able to run on
# this machine.
set(writes_manuals OFF)
if(NOT NATTER_SANITIZE AND (NOT CMAKE_CROSSCOMPILING OR CMAKE_CROSSCOMPILING_EMULATOR))
    set(writes_manuals ON)
endif()
if(writes_manuals AND NATTER_CLI)
    set(written ${CMAKE_BINARY_DIR}/installed-files/cli)
    add_custom_command(OUTPUT ${written}/natter.bash
        COMMAND ${CMAKE_COMMAND} -E rm -rf ${written}
        COMMAND ${CMAKE_COMMAND} -E make_directory ${written}/man1
        COMMAND natter --man-pages ${written}/man1
        COMMAND gzip -9nr ${written}/man1
        COMMAND natter completion zsh >${written}/natter.zsh
        COMMAND natter completion fish >${written}/natter.fish
        COMMAND natter completion bash >${written}/natter.bash
        DEPENDS natter COMMENT "Writing manual pages and completions")
    add_custom_target(natter_cli_files ALL DEPENDS ${written}/natter.bash)
    install(DIRECTORY ${written}/man1 DESTINATION ${CMAKE_INSTALL_MANDIR} COMPONENT cli)
    install(FILES ${written}/natter.bash DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
        RENAME natter COMPONENT cli)
    install(FILES ${written}/natter.fish DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d COMPONENT cli)
    # Debian's zsh reads site-functions in /usr/local, and vendor-completions in /usr.
    foreach(dir site-functions vendor-completions)
        install(FILES ${written}/natter.zsh DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/${dir}
            RENAME _natter COMPONENT cli)
    endforeach()
endif()

# Only `cmake --install` knows the prefix, so it writes the files that contain paths.
function(natter_install_service server title component)
    set(written ${CMAKE_BINARY_DIR}/installed-files/${server})
    file(MAKE_DIRECTORY ${written}) # now, or it would belong to root after `sudo cmake --install`
    install(CODE "
        set(SERVER ${server})
        set(TITLE \"${title}\")
        set(BINDIR \"${CMAKE_INSTALL_BINDIR}\")
        set(DOCDIR \"${CMAKE_INSTALL_DOCDIR}\")
        set(SYSCONFDIR \"${CMAKE_INSTALL_SYSCONFDIR}\")
        set(templates \"${CMAKE_SOURCE_DIR}/deploy/systemd\")
        set(written \"${written}\")
        include(\"${CMAKE_SOURCE_DIR}/cmake/install_server.cmake\")" COMPONENT ${component})
endfunction()

function(natter_install_server server title)
    if(writes_manuals)
        set(page ${CMAKE_BINARY_DIR}/installed-files/man8/natter-${server}.8)
        file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/installed-files/man8)
        add_custom_command(OUTPUT ${page}.gz COMMAND natter-${server} --man-page >${page} COMMAND gzip -9nf ${page}
            DEPENDS natter-${server} COMMENT "Writing the manual page of natter-${server}")
        add_custom_target(natter_${server}_files ALL DEPENDS ${page}.gz)
        install(FILES ${page}.gz DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT ${server})
    endif()
    install(TARGETS natter-${server} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT ${server})
    install(FILES deploy/debian/copyright DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/natter-${server} COMPONENT ${server})
    natter_install_service(${server} "${title}" ${server})
endfunction()

natter_install_server(node "node")
natter_install_server(lookupd "lookup daemon")
if(NATTER_CLI)
    natter_install_service(register "" cli)
endif()
