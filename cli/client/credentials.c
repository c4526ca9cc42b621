#include "cli/client/credentials.h"

#include "cli/base/report.h"
#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "lib/base/text_file.h"
#include "lib/base/url.h"
#include "lib/json/read.h"
#include "lib/jwt/jwt.h"
#include "lib/nats/subject.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define TOKEN_BYTES_MAX 16384 /* of --token-file */

/* --- choosing credentials --------------------------------------------------------------------- */

bool credentials_check_options(const struct command_common *common, struct args_error *error)
{
    int ways = (common->user != NULL || common->password != NULL) + (common->token != NULL) +
               (common->token_file != NULL) + (common->nkey != NULL) + (common->creds != NULL);

    if ((common->tls_cert == NULL) != (common->tls_key == NULL))
        return args_fail(error, "use both --tlscert and --tlskey, or neither");
    /* With auth callout, clients share one JWT and add a password or a token of their own. */
    if (ways <= 1 + (common->creds != NULL && common->nkey == NULL))
        return true;
    args_fail(error,
              "use only one of --user, --token and --nkey; --creds can go with the first two");
    return false;
}

bool credentials_are_given(const struct command_common *common)
{
    return common->user != NULL || common->password != NULL || common->token != NULL ||
           common->token_file != NULL || common->nkey != NULL || common->creds != NULL;
}

const char *credentials_read_variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && *value != '\0' ? value : NULL;
}

/* Uses the first variable that is set, in the order of the `nats` command. */
static void choose_by_variables(struct command_common *c)
{
    if ((c->user = credentials_read_variable("NATS_USER")) == NULL &&
        (c->creds = credentials_read_variable("NATS_CREDS")) == NULL &&
        (c->nkey = credentials_read_variable("NATS_NKEY")) == NULL &&
        (c->token = credentials_read_variable("NATS_TOKEN")) == NULL)
        c->token_file = credentials_read_variable("NATS_TOKEN_FILE");
}

/* --- files ------------------------------------------------------------------------------------ */

static struct user_key first_key; /* from --nkey or --creds */

bool credentials_read_key(struct user_key *key, const char *option, const char *name, bool has_jwt)
{
    const char *reason;
    TEXT_FILE_AUTO char *text =
        text_file_read(name, USER_KEY_FILE_BYTES_MAX, TEXT_FILE_ANY, &reason);

    if (text == NULL)
        return report_error("%s: cannot read %s: %s", option, name, reason);
    reason = user_key_read(key, bytes_of_str(text), has_jwt);
    return reason == NULL || report_error("%s: %s contains no %s", option, name, reason);
}

/* The last usable content of --token-file. */
static char latest_token[TOKEN_BYTES_MAX + 1];

/* Takes the first line of the file. Returns NULL, or why the token stays as it is. */
static const char *load_token(const char *file, enum text_file_kind kind)
{
    const char *reason;
    TEXT_FILE_AUTO char *text = text_file_read(file, TOKEN_BYTES_MAX, kind, &reason);
    struct bytes rest = bytes_of_str(text != NULL ? text : "");
    struct bytes token;

    if (text == NULL || (reason = secret_take(&rest, &token)) != NULL)
        return reason;
    if (token.len == 0)
        return "it is empty";
    /* No token has them, so this is a wrong file, such as one with JSON. */
    if (!bytes_is_word(token) || strcspn(token.data, "\"\\") < token.len)
        return "the token contains blanks, quotes or backslashes";
    text_copy(token, latest_token, sizeof latest_token);
    return NULL;
}

bool credentials_choose(struct command_common *c, bool url_has_user)
{
    if (!credentials_are_given(c) && !url_has_user)
        choose_by_variables(c);
    if (c->user != NULL && c->password == NULL)
        c->password = credentials_read_variable("NATS_PASSWORD");
    if (c->password != NULL && c->user == NULL)
        c->user = credentials_read_variable("NATS_USER");
    if (c->password != NULL && c->user == NULL)
        return report_error("--password needs --user or NATS_USER");
    if (c->token_file != NULL) {
        /* A pipe can be read only once. */
        const char *reason =
            *latest_token == '\0' ? load_token(c->token_file, TEXT_FILE_ANY) : NULL;

        if (reason != NULL)
            return report_error("--token-file: cannot read %s: %s", c->token_file, reason);
        c->token = latest_token;
    }
    if (*first_key.public_key != '\0')
        return true; /* of an earlier connection */
    if (c->nkey != NULL)
        return credentials_read_key(&first_key, "--nkey", c->nkey, false);
    return c->creds == NULL || credentials_read_key(&first_key, "--creds", c->creds, true);
}

bool credentials_write_inbox_prefix(const struct command_common *c,
                                    char out[CREDENTIALS_PREFIX_SIZE])
{
    struct jwt jwt;
    const char *name = "";
    bool is_pod;

    if (jwt_parse(&jwt, bytes_of_str(c->token != NULL ? c->token : "")) == JWT_OK &&
        jwt_has_audience(&jwt, "natter"))
        name = json_read_text(json_object_get(jwt.claims, "kubernetes.io"), "namespace");
    is_pod = *name != '\0';
    snprintf(out, CREDENTIALS_PREFIX_SIZE, "%s%s", is_pod ? PRIVATE_INBOX_PREFIX : "_INBOX", name);
    jwt_fini(&jwt);
    return is_pod;
}

/* --- logging in ------------------------------------------------------------------------------- */

static const struct user_key *reread_creds(const char *file)
{
    static struct user_key renewed;
    const char *reason;
    TEXT_FILE_AUTO char *text =
        text_file_read(file, USER_KEY_FILE_BYTES_MAX, TEXT_FILE_REGULAR, &reason);

    user_key_fini(&renewed);
    return text != NULL && user_key_read(&renewed, bytes_of_str(text), true) == NULL ? &renewed
                                                                                     : &first_key;
}

/* Replaces *text. */
static const char *decode_part(char **text, struct bytes part)
{
    secret_free(*text);
    *text = malloc(part.len + 1);
    if (*text != NULL && !url_decode(part, *text))
        **text = '\0';
    return *text;
}

void credentials_fill_login(const struct command_common *c, const char *url,
                            struct nats_login *login)
{
    static char *url_user, *url_password;
    const char *user = c->user;
    struct url parts;

    login->password = c->password;
    url_parse(bytes_of_str(url), URL_WITHOUT_PATH, &parts);
    if (parts.has_user && !credentials_are_given(c)) {
        user = decode_part(&url_user, parts.user);
        login->password =
            parts.password.len > 0 ? decode_part(&url_password, parts.password) : NULL;
    }
    if (c->token_file != NULL)
        (void)load_token(c->token_file, TEXT_FILE_REGULAR);
    if (login->password != NULL)
        login->user = user;
    else
        login->token = c->token != NULL ? c->token : user;
    if (c->nkey != NULL) {
        login->key = &first_key;
        login->nkey = first_key.public_key;
    } else if (c->creds != NULL) {
        login->key = reread_creds(c->creds);
        login->jwt = login->key->jwt;
    }
}

const char *credentials_explain_refusal(const struct command_common *c, bool url_has_user)
{
    if (c->creds != NULL)
        return "the server does not accept these credentials: the user may be expired or revoked, "
               "or the account not pushed to the server; the server's log has the reason";
    if (c->nkey != NULL)
        return "the server does not accept this key";
    if (c->password != NULL)
        return "wrong user or password";
    if (c->user != NULL || c->token != NULL)
        return "the server does not accept this token; its log has the reason, such as the expiry";
    if (url_has_user)
        return "the server does not accept the credentials in the URL";
    return "the server requires a user and password, a token, --nkey or --creds";
}

/* --- TLS files -------------------------------------------------------------------------------- */

/* OpenSSL reads the file later, but does not say what is wrong with it. */
static bool check_file(const char *option, const char *name)
{
    TEXT_FILE_AUTO char *text = NULL;
    const char *reason;
    struct stat status;

    if (name == NULL)
        return true;
    if (stat(name, &status) != 0)
        reason = strerror(errno);
    else if (S_ISFIFO(status.st_mode))
        return true; /* it can be read only once */
    else
        text = text_file_read(name, TEXT_FILE_PEM_BYTES_MAX, TEXT_FILE_ANY, &reason);
    return text != nullptr || report_error("%s: cannot read %s: %s", option, name, reason);
}

bool credentials_choose_tls(struct command_common *c)
{
    credentials_inherit_tls_variables(c);
    if ((c->tls_cert == NULL) != (c->tls_key == NULL))
        return report_error("set both NATS_CERT and NATS_KEY, or neither");
    return check_file("--tlsca", c->tls_ca) && check_file("--tlscert", c->tls_cert) &&
           check_file("--tlskey", c->tls_key);
}

void credentials_inherit_tls(struct command_common *common, const char *ca, const char *cert,
                             const char *key)
{
    if (common->tls_ca == nullptr) {
        common->tls_ca = ca;
        common->is_ca_inherited = true;
    }
    if (common->tls_cert == nullptr) {
        common->tls_cert = cert;
        common->tls_key = key;
        common->is_cert_inherited = true;
    }
}

void credentials_inherit_tls_variables(struct command_common *common)
{
    credentials_inherit_tls(common, credentials_read_variable("NATS_CA"),
                            credentials_read_variable("NATS_CERT"),
                            credentials_read_variable("NATS_KEY"));
}
