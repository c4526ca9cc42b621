#include "cli/print/rows.h"

#include "cli/base/report.h"
#include "lib/base/buffer.h"
#include "lib/json/read.h"
#include "lib/nats/nkey.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const json_t *rows_find(const json_t *object, const char *path)
{
    while (object != NULL && *path != '\0') {
        char name[64];
        size_t len = strcspn(path, ".");

        snprintf(name, sizeof name, "%.*s", (int)len, path);
        object = json_object_get(object, name);
        path += len + (path[len] == '.');
    }
    return object;
}

struct order {
    const char *path;
    int sign;
};

/* Rows without the value come last. */
static int compare(const void *a, const void *b, void *arg)
{
    const struct order *order = arg;
    const json_t *one = rows_find(*(json_t *const *)a, order->path);
    const json_t *other = rows_find(*(json_t *const *)b, order->path);

    if (one == NULL || other == NULL)
        return (one == NULL) - (other == NULL);
    if (json_is_string(one) && json_is_string(other))
        return strcmp(json_string_value(order->sign > 0 ? one : other),
                      json_string_value(order->sign > 0 ? other : one));
    return order->sign * ((json_number_value(one) < json_number_value(other)) -
                          (json_number_value(one) > json_number_value(other)));
}

static void report_unknown_key(const struct rows_key *keys, const char *sort)
{
    struct buffer names;

    buffer_init(&names, REPORT_LINE_MAX);
    for (; keys->name != NULL; keys++)
        buffer_printf(&names, "%s%s", names.len > 0 ? ", " : "", keys->name);
    report_error("--sort takes one of %.*s, not '%.40s'", BYTES_ARG(buffer_bytes(&names)), sort);
    buffer_fini(&names);
}

const char *rows_name_tag(const json_t *row, const char *account, const char *name)
{
    const char *tag = json_read_text(row, name);

    return nkey_is_valid(NKEY_ACCOUNT, json_read_text(row, account)) && tag[0] != '\0' &&
                   !nkey_is_valid(NKEY_ACCOUNT, tag)
               ? tag
               : NULL;
}

bool rows_is_of_account(const json_t *row, const char *account, const char *name,
                        const char *wanted)
{
    const char *tag = rows_name_tag(row, account, name);

    return wanted == NULL || strcmp(json_read_text(row, account), wanted) == 0 ||
           (tag != NULL && strcmp(tag, wanted) == 0);
}

const struct rows_key *rows_find_key(const struct rows_key *keys, const char *sort)
{
    for (const struct rows_key *key = keys; key->name != NULL; key++) {
        if (strcmp(key->name, sort) == 0)
            return key;
    }
    report_unknown_key(keys, sort);
    return NULL;
}

void rows_sort(json_t *rows, const struct rows_key *key, bool is_reversed, uint32_t limit)
{
    size_t count = json_array_size(rows);
    struct order order = {.path = key->path, .sign = is_reversed ? -1 : 1};
    json_t **sorted = calloc(count + 1, sizeof(json_t *));

    if (sorted == NULL)
        return; /* unsorted */
    if (*order.path == '-') {
        order.path++;
        order.sign = -order.sign;
    }
    for (size_t i = 0; i < count; i++)
        sorted[i] = json_incref(json_array_get(rows, i));
    qsort_r(sorted, count, sizeof(json_t *), compare, &order);
    json_array_clear(rows);
    for (size_t i = 0; i < count; i++) {
        if (limit == 0 || i < limit)
            json_array_append(rows, sorted[i]);
        json_decref(sorted[i]);
    }
    free(sorted);
}
