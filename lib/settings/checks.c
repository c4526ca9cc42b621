#include "lib/settings/checks.h"

#include "lib/base/clock.h"
#include "lib/base/utf8.h"
#include "lib/net/tls/context.h"
#include "lib/settings/option_field.h"
#include "lib/settings/settings_url.h"

#include <stdio.h>
#include <string.h>

void check_name(struct reading *reading, const char *name, const char *value, int max)
{
    struct conf_place place = reading_place(reading, name, NULL);

    if (!utf8_is_valid(bytes_of_str(value)))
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
        reading_report(
            reading, false, place,
            "%s.authorization: this user has no password: the name is enough to authenticate",
            block);
    }
    if (!utf8_is_valid(bytes_of_str(user)) || !utf8_is_valid(bytes_of_str(password)))
        reading_report(reading, true, place,
                       "%s.authorization: user and password must be valid UTF-8", block);
    for (const char *line = password; line != NULL; line = strchr(line, '\n')) {
        line += line[0] == '\n';
        check_password(reading, place, block, user, line);
    }
}

static void check_tls_is_unused(struct reading *reading, const struct options *options,
                                const char *block)
{
    const struct settings_program *program = reading_program(reading);
    struct options *defaults = options_new(program);

    if (defaults == NULL)
        reading_report(reading, true, READING_NOWHERE, "out of memory");
    for (size_t i = 0; defaults != NULL && i < program->option_count; i++) {
        const struct option *option = &program->options[i];

        if (bytes_equal_str(option_block(option), block) &&
            !option_is_equal(option, options, defaults)) {
            reading_report(reading, true, reading_place(reading, option->name, NULL),
                           "%s: no certificate; set %s.cert_file", block, block);
            break;
        }
    }
    options_free(program, defaults);
}

/* Peers may reject such a certificate. It is no error, because it can be renewed while the program runs. */
static void warn_of_certificate(struct reading *reading, struct conf_place place, const char *block,
                                const struct tls_settings *settings,
                                const struct tls_context *context, bool dials)
{
    uint64_t end_ns = tls_context_expires(context) * CLOCK_NS_PER_SEC;
    char end[CLOCK_TEXT_SIZE];

    if (end_ns <= clock_wall_ns()) {
        clock_write(end_ns, end);
        reading_warn(reading, place,
                     "%s: the certificate %s, or one that signed it, expired at %s; renew it, "
                     "since peers reject it",
                     block, settings->certs != NULL ? "of an entry in certs" : settings->cert_file,
                     end);
    }
    if (!tls_context_can_sign(context)) {
        reading_report(
            reading, false, place,
            "%s: the keyUsage of the certificate lacks digitalSignature; some peers reject it",
            block);
    }
    if (dials && !tls_context_can_dial(context)) {
        reading_warn(reading, place,
                     "%s: the extendedKeyUsage of the certificate lacks clientAuth, so other "
                     "servers reject connections from this one",
                     block);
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
        warn_of_certificate(reading, reading_place(reading, name, NULL), block, settings, context,
                            dials);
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
                       "cluster.allow_non_tls: servers without TLS present no certificate, so "
                       "anybody could join; set a user and a password in cluster.authorization");
    } else if (wanted.is_allowed && !running.is_allowed && !running.has_tls) {
        reading_report(reading, true, place,
                       "cluster.allow_non_tls needs a restart: a reload would switch on only "
                       "cluster.tls, and refuse servers without TLS");
    }
}
