#include "lib/settings/checks.h"

#include "lib/base/clock.h"
#include "lib/net/tls/context.h"
#include "lib/settings/option_field.h"
#include "lib/settings/settings_url.h"

#include <stdio.h>
#include <string.h>

void check_name(struct reading *reading, const char *name, const char *value, int max)
{
    struct conf_place place = reading_place(reading, name, NULL);

    if (!settings_is_utf8(value))
        reading_report(reading, true, place, "%s: the name must be valid UTF-8", name);
    if (!bytes_is_word(bytes_of_str(value)))
        reading_report(reading, true, place,
                       "%s: the name must not contain spaces or control characters", name);
    if (strlen(value) > (size_t)max)
        reading_report(reading, true, place, "%s: the name must not be longer than %d bytes", name,
                       max);
}

/* Whether this is a bcrypt hash: "$2a$11$..." */
static bool is_bcrypt(const char *password)
{
    return strncmp(password, "$2", 2) == 0 && password[2] != '\0' &&
           strchr("abxy", password[2]) != NULL && password[3] == '$';
}

/* Checks one of the passwords that servers may log in with. */
static void check_password(struct reading *reading, struct conf_place place, const char *block,
                           const char *user, const char *password)
{
    if (strlen(user) + strcspn(password, "\n") > SETTINGS_URL_BYTES_MAX) {
        reading_report(
            reading, true, place,
            "%s.authorization: user and password together must not be longer than %d bytes", block,
            SETTINGS_URL_BYTES_MAX);
    }
    if (is_bcrypt(password)) {
        reading_report(reading, true, place,
                       "%s.authorization.password: this is a bcrypt hash; %s needs the password in "
                       "plain text",
                       block, reading_program(reading)->name);
    }
}

void check_authorization(struct reading *reading, const char *block, const char *user,
                         const char *password)
{
    char name[128];
    char other[128];
    struct conf_place place;

    snprintf(name, sizeof name, "%s.authorization.password", block);
    snprintf(other, sizeof other, "%s.authorization.user", block);
    place = reading_place(reading, name, other);
    if (user[0] == '\0' && password[0] != '\0') {
        reading_report(reading, true, place,
                       "%s.authorization: the password needs a user; set %s.authorization.user",
                       block, block);
    }
    if (user[0] != '\0' && password[0] == '\0') {
        reading_report(reading, false, place,
                       "%s.authorization: this user has no password: the name is enough to log in",
                       block);
    }
    if (!settings_is_utf8(user) || !settings_is_utf8(password))
        reading_report(reading, true, place,
                       "%s.authorization: user and password must be valid UTF-8", block);
    for (const char *line = password; line != NULL; line = strchr(line, '\n')) {
        line += line[0] == '\n';
        check_password(reading, place, block, user, line);
    }
}

/* Returns an option of <block> that does not have its default value, or NULL. */
static const struct option *find_changed_option(const struct settings_program *program,
                                                const char *block, const struct options *options,
                                                const struct options *defaults)
{
    for (size_t i = 0; i < program->option_count; i++) {
        const struct option *option = &program->options[i];

        if (bytes_equal_str(option_block(option), block) &&
            !option_is_equal(option, options, defaults))
            return option;
    }
    return NULL;
}

static void check_tls_is_unused(struct reading *reading, const struct options *options,
                                const char *block)
{
    const struct settings_program *program = reading_program(reading);
    struct options *defaults = options_new(program);
    const struct option *changed =
        defaults == NULL ? NULL : find_changed_option(program, block, options, defaults);

    if (defaults == NULL)
        reading_report(reading, true, READING_NOWHERE, "out of memory");
    if (changed != NULL) {
        reading_report(reading, true, reading_place(reading, changed->name, NULL),
                       "%s: no certificate; set %s.cert_file", block, block);
    }
    options_free(program, defaults);
}

/* An expired certificate is only a warning: it may be renewed while the program runs. */
static void warn_if_expired(struct reading *reading, const char *name, const char *block,
                            const struct tls_settings *settings, const struct tls_context *context)
{
    uint64_t end_ns = tls_context_expires(context) * CLOCK_NS_A_SECOND;
    char end[CLOCK_TEXT_SIZE];
    struct net_error warning;

    if (end_ns > clock_wall_ns())
        return;
    clock_write(end_ns, end);
    net_error_set(&warning,
                  "%s: the certificate %s, or one that signed it, expired at %s; renew it, since "
                  "peers reject it",
                  block, settings->certs != NULL ? "of an entry in certs" : settings->cert_file,
                  end);
    reading_warn(reading, reading_place(reading, name, NULL), warning.text);
}

/* Some peers reject such a certificate. */
static void warn_of_usage(struct reading *reading, const char *name, const char *block,
                          const struct tls_context *context, bool dials)
{
    struct conf_place place = reading_place(reading, name, NULL);

    if (!tls_context_can_sign(context)) {
        reading_report(reading, false, place,
                       "%s: the keyUsage of the certificate lacks digitalSignature; some peers "
                       "reject it",
                       block);
    }
    if (dials && !tls_context_can_dial(context)) {
        char text[256];

        snprintf(text, sizeof text,
                 "%s: the extendedKeyUsage of the certificate lacks clientAuth, so other servers "
                 "reject connections from this one",
                 block);
        reading_warn(reading, place, text);
    }
}

void check_tls(struct reading *reading, const struct options *options, const char *block,
               const struct tls_settings *settings, bool dials)
{
    struct tls_context *context;
    struct net_error error;
    char name[128];

    if (!tls_is_configured(settings)) {
        check_tls_is_unused(reading, options, block);
        return;
    }
    snprintf(name, sizeof name, "%s.%s", block, settings->certs != NULL ? "certs" : "cert_file");
    context = tls_context_new(TLS_SERVER, settings, &error);
    if (context == NULL) {
        reading_report(reading, true, reading_place(reading, name, NULL), "%s: %s", block,
                       error.text);
    } else {
        warn_if_expired(reading, name, block, settings, context);
        warn_of_usage(reading, name, block, context, dials);
    }
    tls_context_unref(context);
}

void check_non_tls(struct reading *reading, struct non_tls_options wanted,
                   struct non_tls_options running)
{
    struct conf_place place =
        reading_place(reading, "cluster.allow_non_tls", "cluster.tls.cert_file");

    if (!wanted.has_tls)
        return;
    if ((wanted.is_allowed || running.is_allowed) && !wanted.has_password) {
        reading_report(reading, true, place,
                       "cluster.allow_non_tls: servers without TLS show no certificate, so anybody "
                       "could join; set a user and a password in cluster.authorization");
    } else if (wanted.is_allowed && !running.is_allowed && !running.has_tls) {
        reading_report(reading, true, place,
                       "cluster.allow_non_tls needs a restart: a reload would switch on only "
                       "cluster.tls, and refuse servers without TLS");
    }
}
