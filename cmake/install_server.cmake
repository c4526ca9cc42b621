# Part of `cmake --install`: the systemd unit, configuration and log rotation of one server, or only the unit of
# `natter register`. install.cmake sets the variables.

# As GNUInstallDirs does: the configuration of binaries in /usr is in /etc.
if(CMAKE_INSTALL_PREFIX STREQUAL "/usr" AND SYSCONFDIR STREQUAL "etc")
    set(SYSCONFDIR /etc)
endif()
foreach(dir BINDIR DOCDIR SYSCONFDIR)
    get_filename_component(${dir} "${${dir}}" ABSOLUTE BASE_DIR "${CMAKE_INSTALL_PREFIX}")
endforeach()

set(unit natter-SERVER.service.in)
if(SERVER STREQUAL "register")
    set(unit natter-register.service.in)
endif()

# systemd reads these directories in /usr and in /usr/local, whatever CMAKE_INSTALL_LIBDIR is.
configure_file(${templates}/${unit} ${written}/natter-${SERVER}.service @ONLY)
file(INSTALL ${written}/natter-${SERVER}.service DESTINATION "${CMAKE_INSTALL_PREFIX}/lib/systemd/system")
file(INSTALL ${templates}/sysusers.conf DESTINATION "${CMAKE_INSTALL_PREFIX}/lib/sysusers.d" RENAME natter-${SERVER}.conf)
if(SERVER STREQUAL "register")
    return()
endif()

configure_file(${templates}/logrotate.in ${written}/natter-${SERVER} @ONLY)
file(INSTALL ${written}/natter-${SERVER} DESTINATION "${SYSCONFDIR}/logrotate.d")

# The configuration contains passwords. Keep the file that an operator has changed.
if(EXISTS "$ENV{DESTDIR}${SYSCONFDIR}/natter/${SERVER}.conf")
    message(STATUS "Keeping: $ENV{DESTDIR}${SYSCONFDIR}/natter/${SERVER}.conf")
else()
    configure_file(${templates}/${SERVER}.conf.in ${written}/${SERVER}.conf @ONLY)
    file(INSTALL ${written}/${SERVER}.conf DESTINATION "${SYSCONFDIR}/natter"
        PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ)
    file(CHMOD "$ENV{DESTDIR}${SYSCONFDIR}/natter" PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE)
endif()
