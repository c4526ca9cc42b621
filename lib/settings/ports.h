/* ports: the rules for listening ports that nodes and lookup daemons share.
 *
 *   - A port without an address of its own listens on the option "host".
 *   - The program can keep such a port on loopback instead, because it has no login.
 *   - A reload takes neither a login nor TLS from a port.
 *
 * Call these functions from derive() of a settings_program, which knows the users.
 *
 * Threads   the one that reads the settings. */
#ifndef NATTER_LIB_SETTINGS_PORTS_H
#define NATTER_LIB_SETTINGS_PORTS_H

#include "lib/net/tls/settings.h"
#include "lib/settings/settings.h"

#include <stdint.h>

enum port_login : uint8_t {
    PORT_LOGIN_NONE,
    PORT_LOGIN_OPTIONAL, /* the configuration grants some rights to those without credentials */
    PORT_LOGIN_REQUIRED
};

enum port_tls : uint8_t {
    PORT_TLS_NONE,
    PORT_TLS_OPTIONAL,
    PORT_TLS_REQUIRED,
    PORT_TLS_MUTUAL /* the other side must present a certificate */
};

/* The requirements of a port. Higher values demand more. */
struct port_protection {
    enum port_login login;
    enum port_tls tls;
    bool checks_certificate_name; /* as with verify_and_map */
};

enum port_tls port_tls_of(const struct tls_settings *tls, bool is_optional);

/* For the port that servers connect to, from the options in the block "cluster". A user without a password is no
 * login. */
struct port_protection port_protection_of_cluster(const char *password,
                                                  const struct tls_settings *tls,
                                                  bool allows_non_tls);

/* Whether the port admits connections with neither credentials nor a certificate. */
static inline bool port_admits_anybody(struct port_protection port)
{
    return port.login != PORT_LOGIN_REQUIRED && port.tls != PORT_TLS_MUTUAL;
}

/* Reports an error if the port, which is called <label>, demands nothing but a certificate of any of the system's CAs.
 * Anybody can get one. */
void port_check_trust(struct reading *reading, const char *label, struct port_protection port,
                      const struct tls_settings *tls);

/* Whether <host> is "localhost" or a loopback address. Resolves no names. */
bool port_host_is_loopback(const char *host);

/* Whether the file or a flag sets the option <name>, such as "redis.host". `listen: 4222` sets no host. True for the
 * merged options of a reload, whose addresses were chosen at the start. */
bool port_host_is_written(const struct reading *reading, const char *name);

/* Unless the option <name> is written, sets it to the value of "host". */
void port_follow_host(struct reading *reading, struct options *options, const char *name);

/* The same for a port that must not be public by default: it gets a loopback address. If "host" is none, a warning
 * makes -t fail, because other machines may expect the port. It begins with <reason>, which ends with the port's name,
 * and <step> completes "to serve other machines, ...". */
void port_keep_local(struct reading *reading, struct options *options, const char *name,
                     const char *reason, const char *step);

/* Reports an error if a reload would lower the protection of the port, which is called <label>. An included file that
 * is empty for a moment must not let everybody in. */
void port_check_reload(struct reading *reading, const char *label, struct port_protection running,
                       struct port_protection wanted);

#endif
