#include "node/auth/certificate.h"

#include "lib/base/buffer.h"

#include <mbedtls/x509_crt.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Tags of subject alternative names. */
enum name_kind { NAME_EMAIL = 1, NAME_HOST = 2, NAME_URI = 6 };

/* --- alternative names ----------------------------------------------------------------------- */

/* Ignore names with a NUL byte: they may be forged to look like another name. */
static void add_alternative_name(struct certificate *c, struct bytes name)
{
    if (name.len == 0 || memchr(name.data, '\0', name.len) != NULL ||
        c->count == CERTIFICATE_NAMES_MAX || sizeof c->room - c->len <= name.len)
        return;
    memcpy(c->room + c->len, name.data, name.len);
    c->names[c->count++] = c->room + c->len;
    c->len += name.len + 1; /* the rest of <room> is zero, which terminates the name */
}

/* A CA's name constraints apply to each kind of name separately. So a name must not look like one of another kind, or
 * like a subject: the URI "a.bank.test" would evade the constraints for host names. */
static bool looks_like(struct bytes name, enum name_kind kind)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.data[i] == ':')
            return kind == NAME_URI;
        if (name.data[i] == '@')
            return kind == NAME_EMAIL;
        if (name.data[i] == '=')
            return false;
    }
    return kind == NAME_HOST;
}

static void add_alternative_names(struct certificate *c, const mbedtls_x509_sequence *names,
                                  enum name_kind kind)
{
    for (; names != NULL; names = names->next) {
        struct bytes name = bytes_of((const char *)names->buf.p, names->buf.len);

        if (names->buf.tag == (MBEDTLS_ASN1_CONTEXT_SPECIFIC | (int)kind) && looks_like(name, kind))
            add_alternative_name(c, name);
    }
}

/* --- the subject ----------------------------------------------------------------------------- */

static const struct {
    const char *type;
    const char *oid; /* DER encoding */
} attributes[] = {
    {"C", "\x55\x04\x06"},
    {"O", "\x55\x04\x0a"},
    {"OU", "\x55\x04\x0b"},
    {"CN", "\x55\x04\x03"},
    {"SERIALNUMBER", "\x55\x04\x05"},
    {"L", "\x55\x04\x07"},
    {"ST", "\x55\x04\x08"},
    {"STREET", "\x55\x04\x09"},
    {"POSTALCODE", "\x55\x04\x11"},
    {"DC", "\x09\x92\x26\x89\x93\xf2\x2c\x64\x01\x19"},
};

static const char *attribute_name(const mbedtls_x509_buf *oid)
{
    for (size_t i = 0; i < sizeof attributes / sizeof attributes[0]; i++) {
        if (bytes_equal_str(bytes_of((const char *)oid->p, oid->len), attributes[i].oid))
            return attributes[i].type;
    }
    return NULL;
}

/* Whether the value is ASCII or UTF-8, not an encoding with two or four bytes for each character. */
static bool is_text(const mbedtls_x509_buf *value)
{
    return value->tag != MBEDTLS_ASN1_BMP_STRING && value->tag != MBEDTLS_ASN1_UNIVERSAL_STRING;
}

static bool add_subject_part(struct certificate *c, const mbedtls_x509_name *part)
{
    const char *type = attribute_name(&part->oid);
    struct bytes value = bytes_of((const char *)part->val.p, part->val.len);

    if (type == NULL)
        return true;
    return is_text(&part->val) && dn_add(&c->subject, bytes_of_str(type), value) &&
           (strcmp(type, "DC") == 0 ||
            dn_add(&c->subject_without_domain, bytes_of_str(type), value));
}

/* RFC 2253 writes the last part first. */
static bool add_subject(struct certificate *c, const mbedtls_x509_name *first)
{
    const mbedtls_x509_name *parts[DN_PARTS_MAX];
    size_t count = 0;

    for (; first != NULL; first = first->next) {
        if (count == DN_PARTS_MAX)
            return false;
        parts[count++] = first;
    }
    while (count > 0) {
        if (!add_subject_part(c, parts[--count]))
            return false;
    }
    return true;
}

/* --- certificates ---------------------------------------------------------------------------- */

struct certificate *certificate_read(struct bytes der)
{
    mbedtls_x509_crt parsed;
    struct certificate *c = NULL;

    mbedtls_x509_crt_init(&parsed);
    if (mbedtls_x509_crt_parse_der(&parsed, (const unsigned char *)der.data, der.len) == 0 &&
        (c = calloc(1, sizeof *c)) != NULL) {
        add_alternative_names(c, &parsed.subject_alt_names, NAME_EMAIL);
        add_alternative_names(c, &parsed.subject_alt_names, NAME_HOST);
        add_alternative_names(c, &parsed.subject_alt_names, NAME_URI);
        if (!add_subject(c, &parsed.subject))
            c->subject.count = c->subject_without_domain.count = 0;
    }
    mbedtls_x509_crt_free(&parsed);
    return c;
}

void certificate_add_pem(struct certificate **certificate, struct bytes der)
{
    struct buffer pem = {.max = SIZE_MAX};
    char line[64 + 1];

    if (*certificate == NULL && (*certificate = calloc(1, sizeof **certificate)) == NULL)
        return;
    buffer_put_str(&pem, "-----BEGIN CERTIFICATE-----\n");
    for (size_t at = 0; at < der.len; at += 48) {
        buffer_printf(&pem, "%s\n",
                      sodium_bin2base64(line, sizeof line, (const uint8_t *)der.data + at,
                                        der.len - at < 48 ? der.len - at : 48,
                                        sodium_base64_VARIANT_ORIGINAL));
    }
    buffer_put_str(&pem, "-----END CERTIFICATE-----\n");
    (*certificate)->pem = buffer_finish(&pem);
}

void certificate_free(struct certificate *certificate)
{
    if (certificate != NULL)
        free(certificate->pem);
    free(certificate);
}

bool certificate_names(const struct certificate *certificate, const char *name)
{
    struct distinguished_name dn;

    for (size_t i = 0; i < certificate->count; i++) {
        if (strcmp(certificate->names[i], name) == 0)
            return true;
    }
    return certificate->subject.count > 0 && dn_read(&dn, name) &&
           (dn_is_alike(&certificate->subject, &dn) ||
            dn_is_alike(&certificate->subject_without_domain, &dn));
}

bool certificate_names_host(const struct certificate *certificate, const char *host)
{
    const char *domain = strchr(host, '.');

    for (size_t i = 0; i < certificate->count; i++) {
        const char *name = certificate->names[i];
        bool is_wildcard = strncmp(name, "*.", 2) == 0 && domain != NULL && domain != host;

        if (strcasecmp(name, host) == 0 || (is_wildcard && strcasecmp(name + 1, domain) == 0))
            return true;
    }
    return false;
}

void certificate_show(const struct certificate *certificate, char *out, size_t size)
{
    const struct distinguished_name *subject = &certificate->subject;
    size_t len = 0;

    snprintf(out, size, "%s", certificate->count > 0 ? certificate->names[0] : "");
    for (size_t i = 0; i < subject->count && len < size; i++)
        len += (size_t)snprintf(out + len, size - len, "%s%.*s", i > 0 ? "," : "",
                                BYTES_ARG(subject->parts[i]));
}
