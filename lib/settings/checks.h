/* checks: checks of option values that several binaries share.
 *
 * Each reports what is wrong with reading_report(), and returns nothing. Call them from the check function of a
 * settings_program.
 *
 * Threads   the one that reads the settings. */
#ifndef NATTER_LIB_SETTINGS_CHECKS_H
#define NATTER_LIB_SETTINGS_CHECKS_H

#include "lib/net/tls/settings.h"
#include "lib/settings/settings.h"

/* Checks a name that is sent to other servers: at most <max> bytes of UTF-8, without spaces or control characters.
 * <name> is the option, <value> its text. */
void check_name(struct reading *reading, const char *name, const char *value, int max);

/* Checks "<block>.authorization". Errors are a password without a user, a bcrypt hash instead of a password, and texts
 * that do not fit a CONNECT line to another server. Warns of a user without a password. */
void check_authorization(struct reading *reading, const char *block, const char *user,
                         const char *password);

/* Checks a block of TLS options such as "tls" or "cluster.tls". Reads its files, so that a configuration that passes
 * also works. A block without a certificate is an error if anything else is set in it: it would not encrypt. <dials>:
 * the program also shows the certificate to other servers, as a client. */
void check_tls(struct reading *reading, const struct options *options, const char *block,
               const struct tls_settings *settings, bool dials);

/* The options that cluster.allow_non_tls depends on. */
struct non_tls_options {
    bool is_allowed;
    bool has_tls;      /* cluster.tls */
    bool has_password; /* cluster.authorization.password */
};

/* Checks cluster.allow_non_tls, which needs a restart, while cluster.tls and the password do not. Errors are a server
 * that would accept peers with neither a certificate nor a password, and a reload that would switch on TLS without this
 * option. <running>: the options in use during a reload; otherwise the same as <wanted>. */
void check_non_tls(struct reading *reading, struct non_tls_options wanted,
                   struct non_tls_options running);

#endif
