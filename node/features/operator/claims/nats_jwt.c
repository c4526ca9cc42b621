#include "node/features/operator/claims/nats_jwt.h"

#include <sodium.h>

#define HEADER "{\"typ\":\"JWT\",\"alg\":\"ed25519-nkey\"}"
#define WRONG_TYPE "a claim has the wrong type"

static const struct {
    const char *name;
    enum nkey_kind subject, issuer, other_issuer;
} types[] = {
    [NATS_JWT_OPERATOR] = {"operator", NKEY_OPERATOR, NKEY_OPERATOR, NKEY_OPERATOR},
    [NATS_JWT_ACCOUNT] = {"account", NKEY_ACCOUNT, NKEY_OPERATOR, NKEY_ACCOUNT},
    [NATS_JWT_USER] = {"user", NKEY_USER, NKEY_ACCOUNT, NKEY_ACCOUNT},
    [NATS_JWT_ACTIVATION] = {"activation", NKEY_ACCOUNT, NKEY_ACCOUNT, NKEY_OPERATOR},
    [NATS_JWT_AUTH_REQUEST] = {"authorization_request", NKEY_ACCOUNT, NKEY_SERVER, NKEY_SERVER},
    [NATS_JWT_AUTH_RESPONSE] = {"authorization_response", NKEY_USER, NKEY_ACCOUNT, NKEY_ACCOUNT},
    [NATS_JWT_GENERIC] = {"", NKEY_OPERATOR, NKEY_OPERATOR, NKEY_OPERATOR},
};

/* --- members --------------------------------------------------------------------------------- */

json_t *nats_jwt_member(const json_t *object, const char *name)
{
    json_t *found = NULL;
    const char *key;
    json_t *value;

    json_object_foreach((json_t *)object, key, value)
    {
        if (strcasecmp(key, name) == 0 && !json_is_null(value))
            found = value; /* the last one wins, as in Go */
    }
    return found;
}

static json_t *wrong_type(const char **error)
{
    if (*error == NULL)
        *error = WRONG_TYPE;
    return NULL;
}

/* Returns the member if it has this <type>. JSON_TRUE stands for any boolean. */
static json_t *typed(const json_t *object, const char *name, json_type type, const char **error)
{
    json_t *value = nats_jwt_member(object, name);

    if (object != NULL && !json_is_object(object))
        return wrong_type(error);
    if (value != NULL && (json_is_false(value) ? JSON_TRUE : json_typeof(value)) != type)
        return wrong_type(error);
    return value;
}

json_t *nats_jwt_object(const json_t *object, const char *name, const char **error)
{
    return typed(object, name, JSON_OBJECT, error);
}

json_t *nats_jwt_list(const json_t *object, const char *name, const char **error)
{
    return typed(object, name, JSON_ARRAY, error);
}

json_t *nats_jwt_texts(const json_t *object, const char *name, const char **error)
{
    json_t *list = nats_jwt_list(object, name, error);

    for (size_t i = 0; i < json_array_size(list); i++) {
        if (!json_is_string(json_array_get(list, i)))
            return wrong_type(error);
    }
    return list;
}

const char *nats_jwt_text(const json_t *object, const char *name, const char **error)
{
    const char *text = json_string_value(typed(object, name, JSON_STRING, error));

    return text == NULL ? "" : text;
}

int64_t nats_jwt_number(const json_t *object, const char *name, const char **error)
{
    return json_integer_value(typed(object, name, JSON_INTEGER, error));
}

bool nats_jwt_flag(const json_t *object, const char *name, const char **error)
{
    const json_t *value = typed(object, name, JSON_TRUE, error);

    return json_is_true(value);
}

json_t *nats_jwt_revocations(const json_t *object, const char **error)
{
    json_t *revocations = nats_jwt_object(object, "revocations", error);
    const char *key;
    json_t *value;

    json_object_foreach(revocations, key, value)
    {
        if (!json_is_integer(value) && !json_is_null(value))
            return wrong_type(error);
    }
    return revocations;
}

bool nats_jwt_is_revoked(const json_t *revocations, const char *subject, int64_t issued_s)
{
    const json_t *own = json_object_get(revocations, subject);
    const json_t *all = json_object_get(revocations, "*");

    return (own != NULL && issued_s <= json_integer_value(own)) ||
           (all != NULL && issued_s <= json_integer_value(all));
}

/* --- reading --------------------------------------------------------------------------------- */

/* Version 1 (<is_old>) has "type", "tags" and "issuer_account" at the top level, while version 2 has them in "nats".
 * The old "nats.type" of an activation has become "nats.kind". */
static const char *read_claims(struct nats_jwt *jwt, enum nats_jwt_type expected)
{
    const char *error = NULL;
    const json_t *claims = jwt->claims;
    json_t *nats = nats_jwt_object(claims, "nats", &error);
    bool is_old = nats_jwt_text(claims, "type", &error)[0] != '\0';
    const json_t *common = is_old ? claims : nats;
    const char *name = nats_jwt_text(common, "type", &error);
    int64_t version = is_old ? 1 : nats_jwt_number(nats, "version", &error);
    int64_t expires_s = nats_jwt_number(claims, "exp", &error);
    json_t *kind = is_old ? nats_jwt_member(nats, "type") : NULL;
    unsigned type = 0;

    jwt->nats = nats;
    jwt->version = version == 1 ? 1 : 2;
    jwt->tags = nats_jwt_texts(common, "tags", &error);
    jwt->issuer_account = nats_jwt_text(common, "issuer_account", &error);
    jwt->issuer = nats_jwt_text(claims, "iss", &error);
    jwt->subject = nats_jwt_text(claims, "sub", &error);
    jwt->name = nats_jwt_text(claims, "name", &error);
    jwt->audience = nats_jwt_text(claims, "aud", &error);
    jwt->id = nats_jwt_text(claims, "jti", &error);
    jwt->issued_s = nats_jwt_number(claims, "iat", &error);
    jwt->begins_s = nats_jwt_number(claims, "nbf", &error);
    jwt->expires_s = expires_s < 0 ? 0 : expires_s > JWT_TIME_MAX_S ? JWT_TIME_MAX_S : expires_s;
    while (type < NATS_JWT_GENERIC && strcmp(name, types[type].name) != 0)
        type++;
    if (error != NULL)
        return error;
    if (version != 1 && version != 2)
        return "unsupported version of the token";
    if (type != (unsigned)expected)
        return "wrong type of token";
    if (!nkey_is_valid(types[type].subject, jwt->subject))
        return "the subject is the wrong kind of key";
    if (jwt->issuer_account[0] != '\0' && !nkey_is_valid(NKEY_ACCOUNT, jwt->issuer_account))
        return "issuer_account is not the key of an account";
    return kind != NULL && json_object_set(nats, "kind", kind) != 0 ? "out of memory" : NULL;
}

static const char *check_signature(const struct nats_jwt *jwt, const struct jwt *parts,
                                   enum nats_jwt_type type, bool verifies)
{
    const char *error = NULL;
    const char *algorithm = nats_jwt_text(parts->header, "alg", &error);
    struct bytes text = parts->signed_part;
    uint8_t signature[crypto_sign_BYTES];
    uint8_t key[NKEY_BYTES];
    size_t len;

    if (strcasecmp(nats_jwt_text(parts->header, "typ", &error), "JWT") != 0 ||
        (strcasecmp(algorithm, "ed25519-nkey") != 0 && strcasecmp(algorithm, "ed25519") != 0))
        return jwt_result_text(JWT_UNKNOWN_ALGORITHM);
    if (!nkey_decode(types[type].issuer, bytes_of_str(jwt->issuer), key) &&
        !nkey_decode(types[type].other_issuer, bytes_of_str(jwt->issuer), key))
        return "the issuer is the wrong kind of key";
    if (jwt->version == 1)
        bytes_take_until(&text, '.'); /* its header is not signed */
    if (!jwt_decode(parts->signature, signature, sizeof signature, &len) ||
        len != sizeof signature ||
        (verifies &&
         crypto_sign_verify_detached(signature, (const uint8_t *)text.data, text.len, key) != 0))
        return jwt_result_text(JWT_BAD_SIGNATURE);
    return NULL;
}

static const char *read_token(struct nats_jwt *jwt, struct bytes text, enum nats_jwt_type type,
                              bool verifies)
{
    struct jwt parts;
    enum jwt_result result;
    const char *error;

    while (text.len > 0 && (text.data[text.len - 1] == '\n' || text.data[text.len - 1] == '\r'))
        text.len--;
    result = jwt_parse_up_to(&parts, text, NATS_JWT_BYTES_MAX);
    *jwt = (struct nats_jwt){.claims = json_incref(parts.claims)};
    error = result != JWT_OK ? jwt_result_text(result) : read_claims(jwt, type);
    if (error == NULL)
        error = check_signature(jwt, &parts, type, verifies);
    jwt_fini(&parts);
    if (error != NULL)
        nats_jwt_fini(jwt);
    return error;
}

const char *nats_jwt_read(struct nats_jwt *jwt, struct bytes text, enum nats_jwt_type type)
{
    return read_token(jwt, text, type, true);
}

const char *nats_jwt_peek(struct nats_jwt *jwt, struct bytes text, enum nats_jwt_type type)
{
    return read_token(jwt, text, type, false);
}

void nats_jwt_fini(struct nats_jwt *jwt)
{
    json_decref(jwt->claims);
    *jwt = (struct nats_jwt){0};
}

enum jwt_result nats_jwt_check_time(const struct nats_jwt *jwt, int64_t now_s)
{
    if (jwt->expires_s > 0 && now_s > jwt->expires_s)
        return JWT_EXPIRED;
    return now_s < jwt->begins_s ? JWT_NOT_YET_VALID : JWT_OK;
}

/* --- signing --------------------------------------------------------------------------------- */

void nkey_pair_init(struct nkey_pair *pair, enum nkey_kind kind, const uint8_t seed[NKEY_BYTES])
{
    uint8_t public_key[NKEY_BYTES];

    crypto_sign_seed_keypair(public_key, pair->secret_key, seed);
    nkey_encode(kind, public_key, pair->public_key);
}

static void put_base64(struct buffer *out, struct bytes data)
{
    for (size_t at = 0; at < data.len; at += 48) {
        char text[48 / 3 * 4 + 1];

        sodium_bin2base64(text, sizeof text, (const uint8_t *)data.data + at,
                          data.len - at < 48 ? data.len - at : 48,
                          sodium_base64_VARIANT_URLSAFE_NO_PADDING);
        buffer_put(out, bytes_of_str(text));
    }
}

void nats_jwt_sign(struct buffer *out, struct bytes claims, const struct nkey_pair *issuer)
{
    uint8_t signature[crypto_sign_BYTES];
    size_t start = out->len;
    struct bytes text;

    put_base64(out, bytes_of_str(HEADER));
    buffer_put(out, bytes_of_str("."));
    put_base64(out, claims);
    if (out->has_failed)
        return;
    text = bytes_after(buffer_bytes(out), start);
    crypto_sign_detached(signature, NULL, (const uint8_t *)text.data, text.len, issuer->secret_key);
    buffer_put(out, bytes_of_str("."));
    put_base64(out, bytes_of((const char *)signature, sizeof signature));
}
