#include "lib/settings/ports.h"

#include "lib/base/ip_network.h"
#include "lib/base/text.h"
#include "lib/net/address.h"
#include "lib/settings/option_field.h"

#include <strings.h>

#define LOOPBACK "127.0.0.1"

enum port_tls port_tls_of(const struct tls_settings *tls, bool is_optional)
{
    if (!tls_is_configured(tls))
        return PORT_TLS_NONE;
    if (is_optional)
        return PORT_TLS_OPTIONAL;
    return tls->verify ? PORT_TLS_MUTUAL : PORT_TLS_REQUIRED;
}

struct port_protection port_protection_of_cluster(const char *password,
                                                  const struct tls_settings *tls,
                                                  bool allows_non_tls)
{
    return (struct port_protection){.login =
                                        password[0] != '\0' ? PORT_LOGIN_REQUIRED : PORT_LOGIN_NONE,
                                    .tls = port_tls_of(tls, allows_non_tls)};
}

void port_check_trust(struct reading *reading, const char *label, struct port_protection port,
                      const struct tls_settings *tls)
{
    if (port.tls == PORT_TLS_MUTUAL && port.login != PORT_LOGIN_REQUIRED &&
        !port.checks_certificate_name && !text_is_set(tls->ca_file) &&
        !text_is_set(tls->pinned_certs)) {
        reading_report(
            reading, true, READING_NOWHERE,
            "the port for %s would admit anybody with a certificate from a public CA; set "
            "ca_file in its tls block to your own CA, or require a password",
            label);
    }
}

/* --- addresses --- */

bool port_host_is_loopback(const char *host)
{
    return strcasecmp(host, "localhost") == 0 || ip_networks_contain("127.0.0.0/8 ::1", host);
}

bool port_host_is_written(const struct reading *reading, const char *name)
{
    return reading_is_merged(reading) || reading_place(reading, name, nullptr).file != nullptr;
}

static const char *main_host(const struct reading *reading, struct options *options)
{
    return *(char **)option_field(option_by_name(reading_program(reading), "host"), options);
}

static void set_host(struct reading *reading, struct options *options, const char *name,
                     const char *host)
{
    if (!option_put_text(option_by_name(reading_program(reading), name), options, host))
        reading_report(reading, true, READING_NOWHERE, "out of memory");
}

/* Returns the option with the number of the port whose host is the option <name>. */
static const char *port_option(const struct reading *reading, const char *name)
{
    const struct settings_program *program = reading_program(reading);

    return option_sibling(program, option_by_name(program, name), "port")->name;
}

void port_follow_host(struct reading *reading, struct options *options, const char *name)
{
    if (!port_host_is_written(reading, name))
        set_host(reading, options, name, main_host(reading, options));
}

void port_keep_local(struct reading *reading, struct options *options, const char *name,
                     const char *reason, const char *step)
{
    if (port_host_is_written(reading, name) || port_host_is_loopback(main_host(reading, options))) {
        port_follow_host(reading, options, name);
        return;
    }
    set_host(reading, options, name, LOOPBACK);
    reading_warn(reading, reading_place(reading, port_option(reading, name), nullptr),
                 "%s, so it listens only on " LOOPBACK
                 "; to serve other machines, %s; otherwise set %s: " LOOPBACK,
                 reason, step, name);
}

/* --- reload --- */

static const char *describe_loss(struct port_protection running, struct port_protection wanted)
{
    if (wanted.login < running.login)
        return "a login";
    if (wanted.tls < running.tls)
        return wanted.tls == PORT_TLS_REQUIRED ? "a client certificate" : "TLS";
    if (running.checks_certificate_name && !wanted.checks_certificate_name)
        return "a known name in the client certificate";
    return nullptr;
}

void port_check_reload(struct reading *reading, const char *label, struct port_protection running,
                       struct port_protection wanted)
{
    const char *loss = describe_loss(running, wanted);

    if (loss != nullptr) {
        reading_report(reading, true, READING_NOWHERE,
                       "the port for %s would no longer require %s; if you intend that, restart "
                       "the %s instead of reloading it",
                       label, loss, reading_program(reading)->noun);
    }
}
