#include "lib/jwt/jwt.h"

#include "lib/base/buffer.h"

#include <errno.h>
#include <sodium.h>
#include <stdlib.h>

const char *jwt_result_text(enum jwt_result result)
{
    static const char *const texts[] = {
        [JWT_OK] = "valid",
        [JWT_TOO_LARGE] = "token too large",
        [JWT_MALFORMED] = "malformed token",
        [JWT_DUPLICATE_MEMBER] = "duplicate member",
        [JWT_UNSIGNED] = "algorithm none",
        [JWT_UNKNOWN_ALGORITHM] = "unsupported algorithm",
        [JWT_CRITICAL_HEADER] = "unsupported crit header",
        [JWT_UNKNOWN_KEY] = "unknown key id",
        [JWT_WRONG_ALGORITHM] = "wrong algorithm for the key",
        [JWT_UNUSABLE_KEY] = "unusable key; the node logs why as token_keys.skipped",
        [JWT_BAD_SIGNATURE] = "wrong signature",
        [JWT_NO_EXPIRY] = "missing exp",
        [JWT_EXPIRED] = "token expired",
        [JWT_NOT_YET_VALID] = "token not yet valid",
        [JWT_WRONG_ISSUER] = "wrong issuer",
        [JWT_WRONG_AUDIENCE] = "wrong audience",
        [JWT_WRONG_CLAIM] = "a required claim is missing or wrong",
        [JWT_NO_MEMORY] = "out of memory",
    };

    return texts[result];
}

bool jwt_decode(struct bytes text, uint8_t *out, size_t size, size_t *len)
{
    return bytes_are_ascii(text) &&
           sodium_base642bin(out, size, text.data, text.len, NULL, len, NULL,
                             sodium_base64_VARIANT_URLSAFE_NO_PADDING) == 0;
}

bool jwt_is_token(struct bytes text)
{
    size_t dots = 0;

    for (size_t i = 0; i < text.len; i++)
        dots += text.data[i] == '.';
    return dots == 2 && text.data[0] == 'e';
}

/* Copies JSON, and puts the numbers into quotes that are too large for jansson. Some issuers have such ids. */
static void quote_huge_numbers(const char *json, struct buffer *out)
{
    bool is_in_string = false;

    for (size_t len; *json != '\0'; json += len) {
        len = is_in_string ? 0 : strspn(json, "0123456789-+.eE");
        errno = 0;
        if (len == 0)
            len = json[0] == '\\' && json[1] != '\0' ? 2 : 1;
        else if (strspn(json, "0123456789-") == len)
            (void)strtoll(json, NULL, 10);
        else
            (void)strtod(json, NULL);
        is_in_string ^= *json == '"';
        BUFFER_FORMAT(out, errno == ERANGE ? "\"%\"" : "%", bytes_of(json, len));
    }
}

static enum jwt_result parse_object(struct bytes text, json_t **out)
{
    uint8_t *decoded = malloc(text.len + 1);
    json_error_t error;
    size_t len;

    if (decoded == NULL)
        return JWT_NO_MEMORY;
    if (!jwt_decode(text, decoded, text.len, &len))
        len = 0; /* which is no JSON */
    *out = json_loadb((const char *)decoded, len, JSON_REJECT_DUPLICATES, &error);
    if (*out == NULL && error.text[0] != '\0' &&
        json_error_code(&error) == json_error_numeric_overflow) {
        struct buffer quoted = {.max = SIZE_MAX / 2};

        decoded[len] = '\0';
        quote_huge_numbers((const char *)decoded, &quoted);
        error.text[0] = '\0';
        if (!quoted.has_failed)
            *out = json_loadb(quoted.data, quoted.len, JSON_REJECT_DUPLICATES, &error);
        buffer_fini(&quoted);
    }
    free(decoded);
    if (*out != NULL)
        return json_is_object(*out) ? JWT_OK : JWT_MALFORMED;
    if (error.text[0] == '\0' || json_error_code(&error) == json_error_out_of_memory)
        return JWT_NO_MEMORY;
    return json_error_code(&error) == json_error_duplicate_key ? JWT_DUPLICATE_MEMBER
                                                               : JWT_MALFORMED;
}

enum jwt_result jwt_parse_up_to(struct jwt *jwt, struct bytes text, size_t bytes_max)
{
    struct bytes header;
    struct bytes claims;
    enum jwt_result result;

    *jwt = (struct jwt){.signature = text};
    if (text.len > bytes_max)
        return JWT_TOO_LARGE;
    if (!jwt_is_token(text))
        return JWT_MALFORMED;
    header = bytes_take_until(&jwt->signature, '.');
    claims = bytes_take_until(&jwt->signature, '.');
    jwt->signed_part = bytes_of(text.data, header.len + 1 + claims.len);
    result = parse_object(header, &jwt->header);
    return result != JWT_OK ? result : parse_object(claims, &jwt->claims);
}

void jwt_fini(struct jwt *jwt)
{
    json_decref(jwt->header);
    json_decref(jwt->claims);
    *jwt = (struct jwt){0};
}

static bool is_text(const json_t *value, const char *text)
{
    return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

bool jwt_has_issuer(const struct jwt *jwt, const char *issuer)
{
    return issuer == NULL || is_text(json_object_get(jwt->claims, "iss"), issuer);
}

bool jwt_has_audience(const struct jwt *jwt, const char *audience)
{
    const json_t *claim = json_object_get(jwt->claims, "aud");
    bool has = audience == NULL ||
               is_text(claim != NULL ? claim : json_object_get(jwt->claims, "client_id"), audience);

    for (size_t i = 0; !has && i < json_array_size(claim); i++)
        has = is_text(json_array_get(claim, i), audience);
    return has;
}

int64_t jwt_time_s(const struct jwt *jwt, const char *claim)
{
    const json_t *value = json_object_get(jwt->claims, claim);
    double seconds = json_number_value(value);

    if (!json_is_number(value))
        return -1;
    if (seconds < 0)
        return 0;
    return seconds > (double)JWT_TIME_MAX_S ? JWT_TIME_MAX_S : (int64_t)seconds;
}

enum jwt_result jwt_check_claims(const struct jwt *jwt, const char *issuer, const char *audience,
                                 int64_t now_s)
{
    int64_t expires_s = jwt_time_s(jwt, "exp");
    int64_t begins_s = jwt_time_s(jwt, "nbf");

    if (!jwt_has_issuer(jwt, issuer))
        return JWT_WRONG_ISSUER;
    if (!jwt_has_audience(jwt, audience))
        return JWT_WRONG_AUDIENCE;
    if (expires_s < 0)
        return JWT_NO_EXPIRY;
    if (begins_s < 0 && json_object_get(jwt->claims, "nbf") != NULL)
        return JWT_MALFORMED;
    if (now_s >= expires_s)
        return JWT_EXPIRED;
    return now_s + JWT_LEEWAY_S < begins_s ? JWT_NOT_YET_VALID : JWT_OK;
}
