/* name_lookup: bundled binaries look up host names in /etc/hosts and DNS only.
 *
 * For other sources in /etc/nsswitch.conf, glibc would load modules of the system. Those belong to another version of
 * glibc, and can crash the program. */
#include <nss.h>

__attribute__((constructor)) static void use_only_files_and_dns(void)
{
    (void)__nss_configure_lookup("hosts", "files dns");
}
