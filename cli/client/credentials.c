#include "cli/client/credentials.h"

#include "cli/base/report.h"
#include "lib/base/buffer.h"
#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "lib/base/text_file.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/jwt/jwt.h"
#include "lib/nats/subject.h"

#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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

/* The keys from --nkey or --creds, as first read. */
static struct {
    struct user_key key;
    atomic_bool was_unsendable;
} identity;

/* The current content of --creds, from copy_jwt() to sign_nonce(), which libnats calls on the connecting thread. */
static _Thread_local struct user_key renewed;

static const struct user_key *current_key(void)
{
    return renewed.jwt != NULL ? &renewed : &identity.key;
}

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
static pthread_mutex_t latest_token_lock = PTHREAD_MUTEX_INITIALIZER;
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
    /* libnats would not escape them. */
    if (!bytes_is_word(token) || strcspn(token.data, "\"\\") < token.len)
        return "the token contains blanks, quotes or backslashes";
    text_copy(token, latest_token, sizeof latest_token);
    return NULL;
}

/* libnats calls this at each connect. */
static const char *read_token(void *file)
{
    static _Thread_local char token[sizeof latest_token]; /* several threads may be connecting */

    pthread_mutex_lock(&latest_token_lock);
    (void)load_token(file, TEXT_FILE_REGULAR);
    memcpy(token, latest_token, sizeof token);
    pthread_mutex_unlock(&latest_token_lock);
    return token;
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
        const char *reason;

        pthread_mutex_lock(&latest_token_lock);
        if (latest_token[0] != '\0')
            reason = NULL; /* a pipe can be read only once */
        else
            reason = load_token(c->token_file, TEXT_FILE_ANY);
        pthread_mutex_unlock(&latest_token_lock);
        if (reason != NULL)
            return report_error("--token-file: cannot read %s: %s", c->token_file, reason);
        c->token = read_token((void *)c->token_file);
    }
    if (c->nkey != NULL)
        return credentials_read_key(&identity.key, "--nkey", c->nkey, false);
    return c->creds == NULL || credentials_read_key(&identity.key, "--creds", c->creds, true);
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

/* --- callbacks and options for libnats -------------------------------------------------------- */

/* Appends <byte>, escaped so that it has no special meaning in JSON or in a URL. */
static void put_escaped(struct buffer *out, char byte)
{
    bool is_plain = (byte >= 'a' && byte <= 'z') || (byte >= 'A' && byte <= 'Z') ||
                    (byte >= '0' && byte <= '9') || (unsigned char)byte >= 0x80;

    if (is_plain)
        buffer_put(out, bytes_of(&byte, 1));
    else
        buffer_printf(out, "\\u%04x", (unsigned char)byte);
}

char *credentials_escape(const char *text)
{
    struct buffer out;

    if (text == NULL)
        return NULL;
    buffer_init(&out, SIZE_MAX);
    for (; *text != '\0'; text++)
        put_escaped(&out, *text);
    return buffer_finish(&out);
}

static natsStatus set_user(const struct command_common *c, natsOptions *options)
{
    const char *token = c->token != NULL ? c->token : c->user;
    char *name = credentials_escape(c->password != NULL ? c->user : token);
    char *password = credentials_escape(c->password);
    natsStatus s = NATS_NO_MEMORY;

    if (name != NULL && c->password == NULL)
        s = natsOptions_SetToken(options, name);
    else if (name != NULL && password != NULL)
        s = natsOptions_SetUserInfo(options, name, password);
    secret_free(name);
    secret_free(password);
    return s;
}

/* Reads <file> for each attempt to connect. If it is invalid now, or was a pipe, its first content counts. */
static natsStatus copy_jwt(char **jwt, char **error, void *file)
{
    const char *reason;
    TEXT_FILE_AUTO char *text =
        text_file_read(file, USER_KEY_FILE_BYTES_MAX, TEXT_FILE_REGULAR, &reason);

    (void)error;
    user_key_fini(&renewed);
    if (text != NULL)
        user_key_read(&renewed, bytes_of_str(text), true);
    *jwt = strdup(current_key()->jwt); /* libnats frees it */
    return *jwt != NULL ? NATS_OK : NATS_NO_MEMORY;
}

/* libnats 3.4 treats a signature that begins with a NUL as empty and does not send it. One in
 * 256 signatures does. Fail in that case: the next attempt has another nonce. */
static natsStatus sign_nonce(char **error, unsigned char **signature, int *signature_len,
                             const char *nonce, void *arg)
{
    unsigned char *made = malloc(crypto_sign_BYTES); /* libnats frees it */

    (void)error;
    (void)arg;
    if (made == NULL)
        return NATS_NO_MEMORY;
    nonce = nonce != NULL ? nonce : ""; /* the server has no users with keys */
    crypto_sign_detached(made, NULL, (const unsigned char *)nonce, strlen(nonce),
                         current_key()->secret_key);
    user_key_fini(&renewed);
    if (made[0] == '\0') {
        atomic_store(&identity.was_unsendable, true);
        free(made);
        return NATS_ERR;
    }
    *signature = made;
    *signature_len = crypto_sign_BYTES;
    return NATS_OK;
}

bool credentials_need_retry(void)
{
    return atomic_exchange(&identity.was_unsendable, false);
}

natsStatus credentials_set(const struct command_common *c, natsOptions *options)
{
    natsStatus s = NATS_OK;

    if (c->nkey != NULL)
        return natsOptions_SetNKey(options, identity.key.public_key, sign_nonce, NULL);
    if (c->creds != NULL)
        s = natsOptions_SetUserCredentialsCallbacks(options, copy_jwt, (void *)c->creds, sign_nonce,
                                                    NULL);
    if (s == NATS_OK && c->token_file != NULL)
        return natsOptions_SetTokenHandler(options, read_token, (void *)c->token_file);
    return s == NATS_OK && (c->user != NULL || c->token != NULL) ? set_user(c, options) : s;
}

void credentials_put_login(struct buffer *connect, const struct command_common *c,
                           const char *nonce)
{
    if (c->creds != NULL)
        json_put_str(connect, "jwt", identity.key.jwt);
    if (c->nkey != NULL)
        json_put_str(connect, "nkey", identity.key.public_key);
    if (c->nkey != NULL || c->creds != NULL) {
        char signature[USER_KEY_SIGNATURE_SIZE];

        user_key_sign(&identity.key, nonce, signature);
        json_put_str(connect, "sig", signature);
    }
    if (c->password != NULL) {
        json_put_str(connect, "user", c->user);
        json_put_str(connect, "pass", c->password);
    } else if (c->token != NULL || c->user != NULL) {
        json_put_str(connect, "auth_token", c->token != NULL ? c->token : c->user);
    }
}

/* --- URLs ------------------------------------------------------------------------------------- */

/* The part of <url> between "://" and the last '@', as libnats reads it. Empty if there is no
 * '@'. */
static struct bytes user_of(const char *url)
{
    const char *scheme_end = strstr(url, "://");
    const char *at = strrchr(url, '@');
    const char *begin = scheme_end != NULL && scheme_end < at ? scheme_end + 3 : url;

    return at != NULL ? bytes_of(begin, (size_t)(at - begin)) : bytes_of(url, 0);
}

/* Decodes an escape such as "%40" at the beginning of <text>. Returns -1 if it is invalid or
 * stands for a NUL. */
static int read_escape(struct bytes text)
{
    int high = text.len >= 3 ? bytes_hex_digit(text.data[1]) : -1;
    int low = high >= 0 ? bytes_hex_digit(text.data[2]) : -1;

    return low >= 0 && high + low > 0 ? 16 * high + low : -1;
}

bool credentials_are_escaped(const char *url)
{
    struct bytes user = user_of(url);

    for (size_t i = 0; i < user.len; i++) {
        if (user.data[i] == '%' && read_escape(bytes_after(user, i)) < 0)
            return false;
    }
    return true;
}

static void put_decoded(struct buffer *out, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        bool is_escape = text.data[i] == '%';

        put_escaped(out, is_escape ? (char)read_escape(bytes_after(text, i)) : text.data[i]);
        i += is_escape ? 2 : 0;
    }
}

char *credentials_translate_url(const char *url, bool keeps_user)
{
    struct bytes password = user_of(url);
    bool has_password = memchr(password.data, ':', password.len) != NULL;
    struct bytes user = bytes_take_until(&password, ':');
    const char *rest = strrchr(url, '@');
    struct buffer out;

    if (rest == NULL)
        return strdup(url);
    buffer_init(&out, SIZE_MAX);
    buffer_put(&out, bytes_of(url, (size_t)(user.data - url)));
    if (keeps_user) {
        put_decoded(&out, user);
        if (has_password)
            buffer_put_str(&out, ":");
        put_decoded(&out, password);
        buffer_put_str(&out, "@");
    }
    buffer_put_str(&out, rest + 1);
    return buffer_finish(&out);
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
