#include "lib/nats/traffic_sum.h"

#include "lib/json/read.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define NUMBER_MAX 1e15 /* so that sums cannot overflow */
#define TEXT_MAX 300    /* bytes; nodes send shorter texts */
#define KEY_SIZE (6 * TEXT_MAX)

static const struct list {
    const char *name;
    bool has_subject;
    bool has_sender;
} lists[TRAFFIC_SUM_LISTS] = {
    {"accounts", false, false},     {"subjects", true, false}, {"clients", false, true},
    {"no_subscribers", true, true}, {"lost", true, true},
};

struct node {
    const char *name;
    const char *id;
};

static double read_number(const json_t *object, const char *name)
{
    double number = json_read_real(object, name);

    return number > 0 && number <= NUMBER_MAX ? number : 0;
}

static const char *read_text(const json_t *object, const char *name)
{
    const char *text = json_read_text_or_null(object, name);

    return text == NULL || strlen(text) > TEXT_MAX ? "" : text;
}

/* --- order ------------------------------------------------------------------------------------- */

struct entry {
    const char *key;
    json_t *row;
    double rate;
};

static int compare_entries(const void *a, const void *b)
{
    const struct entry *one = a;
    const struct entry *other = b;
    int order = (one->rate < other->rate) - (one->rate > other->rate);

    return order != 0 ? order : strcmp(one->key, other->key);
}

/* Returns an array with all rows, the busiest first. NULL when out of memory. */
static struct entry *sort_rows(const struct traffic_sum *sum, json_t *rows)
{
    struct entry *entries = calloc(json_object_size(rows) + 1, sizeof *entries);
    size_t count = 0;
    const char *key;
    json_t *row;

    if (entries == NULL)
        return NULL;
    json_object_foreach(rows, key, row)
    {
        entries[count++] = (struct entry){
            key, row, read_number(row, sum->is_by_bytes ? "bytes_rate" : "msgs_rate")};
    }
    qsort(entries, count, sizeof *entries, compare_entries);
    return entries;
}

static void drop_quiet_rows(const struct traffic_sum *sum, json_t *rows)
{
    size_t count = json_object_size(rows);
    struct entry *entries = count > TRAFFIC_SUM_ROWS_MAX ? sort_rows(sum, rows) : NULL;

    for (size_t i = TRAFFIC_SUM_ROWS_MAX; entries != NULL && i < count; i++)
        json_object_del(rows, entries[i].key);
    free(entries);
}

/* --- adding ------------------------------------------------------------------------------------ */

static json_t *new_row(const struct list *list, const json_t *from, const struct node *node)
{
    static const char *const texts[] = {"kind", "name", "user", "ip"};
    json_t *row = json_pack("{s:s}", "account", read_text(from, "account"));

    if (list->has_subject)
        json_object_set_new(row, "subject", json_string(read_text(from, "subject")));
    if (read_text(from, "reason")[0] != '\0')
        json_object_set_new(row, "reason", json_string(read_text(from, "reason")));
    if (!list->has_sender)
        return row;
    json_object_set_new(row, "node", json_string(node->name));
    json_object_set_new(row, "node_id", json_string(node->id));
    json_object_set_new(row, "cid", json_integer((json_int_t)read_number(from, "cid")));
    for (size_t i = 0; i < COUNT(texts); i++)
        json_object_set_new(row, texts[i], json_string(read_text(from, texts[i])));
    return row;
}

static void add_row(json_t *rows, const struct list *list, const json_t *from,
                    const struct node *node)
{
    static const char *const counts[] = {"msgs", "msgs_margin", "bytes", "no_subscribers"};
    static const char *const rates[] = {"msgs_rate", "bytes_rate"};
    char key[KEY_SIZE];
    json_t *row;

    snprintf(key, sizeof key, "%s %s %.*s %s %.0f %s", read_text(from, "account"),
             read_text(from, "subject"), TEXT_MAX, list->has_sender ? node->name : "",
             list->has_sender ? node->id : "", read_number(from, "cid"), read_text(from, "reason"));
    row = json_object_get(rows, key);
    if (row == NULL) {
        row = new_row(list, from, node);
        if (json_object_set_new_nocheck(rows, key, row) != 0)
            return;
    }
    for (size_t i = 0; i < COUNT(counts); i++) {
        double count = read_number(row, counts[i]) + read_number(from, counts[i]);

        json_object_set_new(row, counts[i], json_integer((json_int_t)count));
    }
    for (size_t i = 0; i < COUNT(rates); i++) {
        json_object_set_new(row, rates[i],
                            json_real(read_number(row, rates[i]) + read_number(from, rates[i])));
    }
}

bool traffic_sum_add(struct traffic_sum *sum, const json_t *answer, const char *node)
{
    const struct node sender = {node, read_text(json_object_get(answer, "server"), "id")};
    const json_t *doc = json_object_get(answer, "data");

    if (!json_is_array(json_object_get(doc, "subjects")))
        return false;
    if (read_number(doc, "seconds") > sum->seconds)
        sum->seconds = read_number(doc, "seconds");
    sum->disabled += json_is_false(json_object_get(doc, "enabled"));
    for (size_t i = 0; i < TRAFFIC_SUM_LISTS; i++) {
        const json_t *rows = json_object_get(doc, lists[i].name);

        if (sum->lists[i] == NULL)
            sum->lists[i] = json_object();
        for (size_t k = 0; k < json_array_size(rows) && k < TRAFFIC_SUM_ROWS_MAX; k++)
            add_row(sum->lists[i], &lists[i], json_array_get(rows, k), &sender);
        drop_quiet_rows(sum, sum->lists[i]);
    }
    return true;
}

json_t *traffic_sum_result(const struct traffic_sum *sum, size_t limit)
{
    json_t *result = json_pack("{s:f, s:I}", "seconds", sum->seconds, "disabled_nodes",
                               (json_int_t)sum->disabled);

    for (size_t i = 0; i < TRAFFIC_SUM_LISTS && result != NULL; i++) {
        struct entry *entries = sort_rows(sum, sum->lists[i]);
        json_t *rows = entries == NULL ? NULL : json_array();

        for (size_t k = 0; rows != NULL && k < json_object_size(sum->lists[i]) && k < limit; k++)
            json_array_append(rows, entries[k].row);
        free(entries);
        if (json_object_set_new(result, lists[i].name, rows) != 0) {
            json_decref(result);
            result = NULL;
        }
    }
    return result;
}

void traffic_sum_fini(struct traffic_sum *sum)
{
    for (size_t i = 0; i < TRAFFIC_SUM_LISTS; i++) {
        json_decref(sum->lists[i]);
        sum->lists[i] = NULL;
    }
}
