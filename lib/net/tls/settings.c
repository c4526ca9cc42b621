#include "lib/net/tls/settings.h"

static const char *file_in(const struct conf_value *block, const char *key)
{
    const struct conf_value *file = block->kind == CONF_MAP ? conf_find(block, key) : NULL;

    return file != NULL && conf_is_text(file) && file->text[0] != '\0' ? file->text : NULL;
}

struct tls_files tls_settings_files(const struct tls_settings *settings, size_t index)
{
    const struct conf_value *block = settings->certs == NULL ? NULL : settings->certs->first;

    if (settings->certs == NULL && index == 0)
        return (struct tls_files){settings->cert_file, settings->key_file};
    for (; block != NULL && index > 0; index--)
        block = block->next;
    if (block == NULL)
        return (struct tls_files){NULL, NULL};
    return (struct tls_files){file_in(block, "cert_file"), file_in(block, "key_file")};
}

const char *tls_settings_check_certs(const struct tls_settings *settings)
{
    static const char *const expected =
        "certs: expected a list such as [{cert_file: a.pem, key_file: a.key}]";
    size_t count = 0;

    if (settings->certs == NULL)
        return NULL;
    if ((settings->cert_file != NULL && settings->cert_file[0] != '\0') ||
        (settings->key_file != NULL && settings->key_file[0] != '\0'))
        return "certs replaces cert_file and key_file: move these into the list";
    if (settings->certs->kind != CONF_ARRAY || settings->certs->first == NULL)
        return expected;
    for (const struct conf_value *at = settings->certs->first; at != NULL; at = at->next) {
        if (file_in(at, "cert_file") == NULL || file_in(at, "key_file") == NULL ||
            at->first->next->next != NULL)
            return expected;
        count++;
    }
    return count > TLS_CERTS_MAX ? "certs: the list is too long; use wildcard certificates" : NULL;
}
