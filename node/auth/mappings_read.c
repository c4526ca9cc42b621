#include "lib/nats/subject.h"
#include "node/auth/mappings.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

/* State while reading one "mappings" block. */
struct reader {
    struct mappings *mappings;
    mappings_report_fn *complain;
    void *arg;
    bool is_good; /* no errors so far */
};

__attribute__((format(printf, 3, 4))) static bool
report_error(struct reader *reader, struct conf_place place, const char *format, ...)
{
    char text[768];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    reader->complain(reader->arg, place, text);
    reader->is_good = false;
    return false;
}

static struct bytes value_text(const struct conf_value *value)
{
    return bytes_of(value->text, value->text_len);
}

/* Reads a weight such as "90%" or "90". */
static bool read_percent(struct reader *reader, const struct conf_value *value, int64_t *weight)
{
    struct bytes text = value_text(value);
    struct bytes digits;
    uint64_t number;

    if (text.len > 0 && text.data[text.len - 1] == '%')
        text.len--;
    digits = text;
    if (text.len > 0 && (text.data[0] == '-' || text.data[0] == '+'))
        digits = bytes_after(text, 1);
    if (!bytes_to_u64(digits, INT64_MAX, &number)) {
        return report_error(reader, value->place, "Invalid weight for mapping destination");
    }
    *weight = text.data[0] == '-' ? -(int64_t)number : (int64_t)number;
    return true;
}

static bool read_weight(struct reader *reader, const struct conf_value *value, int64_t *weight)
{
    if (value->kind == CONF_INTEGER) {
        *weight = value->integer;
    } else if (value->kind != CONF_STRING) {
        return report_error(reader, value->place, "Unknown entry type for weight: %s",
                            conf_kind_name(value->kind));
    } else if (!read_percent(reader, value, weight)) {
        return false;
    }
    return (*weight >= 0 && *weight <= 100) ||
           report_error(reader, value->place, "Invalid weight %lld for mapping destination",
                        (long long)*weight);
}

static bool read_text(struct reader *reader, const struct conf_value *value, struct bytes *out)
{
    if (!conf_is_text(value)) {
        return report_error(reader, value->place,
                            "%.100s: expected a string for the mapping destination, but got %s",
                            value->key, conf_kind_name(value->kind));
    }
    *out = value_text(value);
    return true;
}

static bool read_destination_field(struct reader *reader, const struct conf_value *field,
                                   struct mapping_destination *out)
{
    if (strcasecmp(field->key, "destination") == 0 || strcasecmp(field->key, "dest") == 0)
        return read_text(reader, field, &out->subject);
    if (strcasecmp(field->key, "cluster") == 0)
        return read_text(reader, field, &out->cluster);
    if (strcasecmp(field->key, "weight") == 0)
        return read_weight(reader, field, &out->weight);
    return field->used_as_variable ||
           report_error(reader, field->key_place,
                        "Unknown field \"%.100s\" for mapping destination", conf_shown_key(field));
}

static bool read_destination(struct reader *reader, const struct conf_value *entry,
                             struct mapping_destination *out)
{
    *out = (struct mapping_destination){.weight = -1};
    if (entry->kind != CONF_MAP)
        return report_error(reader, entry->place, "Expected an entry for the mapping destination");
    for (const struct conf_value *field = entry->first; field != NULL; field = field->next) {
        if (!read_destination_field(reader, field, out))
            return false;
    }
    if (out->subject.len == 0)
        return report_error(reader, entry->place, "Missing destination for mapping destination");
    if (out->weight < 0) {
        return report_error(reader, entry->place,
                            "Missing weight for mapping destination \"%.100s\"", out->subject.data);
    }
    return true;
}

/* Reads an array of destinations, or a single one. Returns false if any has an error. */
static bool read_destinations(struct reader *reader, const struct conf_value *value,
                              struct mapping_destination *out, size_t *count)
{
    const struct conf_value *entry = value->kind == CONF_ARRAY ? value->first : value;
    bool was_good = reader->is_good;

    reader->is_good = true;
    for (*count = 0; entry != NULL; entry = value->kind == CONF_ARRAY ? entry->next : NULL) {
        if (*count == MAPPINGS_DESTINATIONS_MAX) {
            report_error(reader, entry->place, "more than %d entries for mapping destinations",
                         MAPPINGS_DESTINATIONS_MAX);
            break;
        }
        *count += read_destination(reader, entry, &out[*count]);
    }
    if (reader->is_good) {
        reader->is_good = was_good;
        return true;
    }
    return false;
}

static void read_mapping(struct reader *reader, const struct conf_value *value)
{
    struct mapping_destination destinations[MAPPINGS_DESTINATIONS_MAX];
    struct bytes source = bytes_of_str(value->key);
    struct transform_error refusal;
    size_t count = 1;

    if (subject_check_subscription(source) != STATUS_OK || strpbrk(value->key, " \t\r\n") != NULL) {
        report_error(reader, value->key_place, "Subject \"%.100s\" is not a valid subject",
                     value->key);
        return;
    }
    if (conf_is_text(value)) {
        destinations[0] = (struct mapping_destination){.subject = value_text(value), .weight = 100};
    } else if (!read_destinations(reader, value, destinations, &count)) {
        return;
    }
    if (mappings_add(reader->mappings, source, destinations, count, &refusal))
        return;
    if (conf_is_text(value)) {
        report_error(reader, value->place, "Error adding mapping for \"%.100s\" to \"%.100s\" : %s",
                     value->key, value->text, refusal.text);
    } else {
        report_error(reader, value->place, "Error adding mapping for \"%.100s\" : %s", value->key,
                     refusal.text);
    }
}

bool mappings_read(struct mappings *mappings, const struct conf_value *block,
                   mappings_report_fn *complain, void *arg)
{
    struct reader reader = {mappings, complain, arg, true};

    if (block->kind != CONF_MAP) {
        return report_error(&reader, block->place, "%s: expected a map, but got %s",
                            strcasecmp(block->key, "unrouted") == 0 ? "unrouted" : "mappings",
                            conf_kind_name(block->kind));
    }
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        bool is_number = conf_is_text(value) && value->kind != CONF_STRING;

        if (!is_number || !value->used_as_variable) /* a variable, such as a weight */
            read_mapping(&reader, value);
    }
    return reader.is_good;
}
