/* Reads the blocks "mappings" and "unrouted": see mappings.h. Both have the same syntax. "mappings" applies to every
 * message of a client, and "unrouted" only to those without a subscriber. */
#include "lib/nats/subject.h"
#include "node/config/mappings.h"
#include "node/config/read/auth_read.h"

static void read_text(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (conf_is_text(value))
        *(struct bytes *)field = bytes_of(value->text, value->text_len);
    else
        auth_error(r, value, value->key, "a string for the mapping destination");
}

static void read_subject(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_text(r, value, field);
    auth_check_name(r, value->place, *(struct bytes *)field);
}

/* Reads a weight such as 90 or "90%". */
static void read_weight(struct auth_reading *r, const struct conf_value *value, void *field)
{
    struct bytes rest = bytes_of(conf_is_text(value) ? value->text : "", value->text_len);
    uint64_t weight = 0;

    bytes_skip(&rest, "+");
    if (!bytes_to_u64(bytes_take_until(&rest, '%'), 100, &weight) || rest.len > 0)
        auth_report(r, value->place, "weight: expected 0 to 100%%");
    *(int64_t *)field = (int64_t)weight;
}

static const struct block_key destination_keys[] = {
    {"destination dest", read_subject, BLOCK_FIELD(mapping_destination, subject)},
    {"weight", read_weight, BLOCK_FIELD(mapping_destination, weight)},
    {"cluster", read_text, BLOCK_FIELD(mapping_destination, cluster)},
    {}};

static void read_destination(struct auth_reading *r, const struct conf_value *entry,
                             struct mapping_destination *out)
{
    unsigned errors = r->errors;

    *out = (struct mapping_destination){.weight = -1};
    if (entry->kind != CONF_MAP) {
        auth_report(r, entry->place, "Expected an entry for the mapping destination");
        return;
    }
    block_read(r, entry, destination_keys, out);
    if (r->errors == errors && out->subject.len == 0)
        auth_report(r, entry->place, "Missing destination for mapping destination");
    if (r->errors == errors && out->weight < 0)
        auth_report(r, entry->place, "Missing weight for mapping destination \"%.100s\"",
                    out->subject.data);
}

/* Reads a subject, a destination, or an array of destinations. Returns their number. */
static size_t read_destinations(struct auth_reading *r, const struct conf_value *value,
                                struct mapping_destination *out)
{
    size_t count = 0;

    if (conf_is_text(value)) {
        *out = (struct mapping_destination){.weight = 100};
        read_subject(r, value, &out->subject);
        return 1;
    }
    CONF_EACH (entry, value) {
        if (count == MAPPINGS_DESTINATIONS_MAX) {
            auth_report(r, entry->place, "more than %zu entries for mapping destinations", count);
            break;
        }
        read_destination(r, entry, &out[count++]);
    }
    return count;
}

static void read_mapping(struct auth_reading *r, const struct conf_value *value,
                         struct mappings *mappings)
{
    struct mapping_destination destinations[MAPPINGS_DESTINATIONS_MAX];
    struct bytes source = bytes_of_str(value->key);
    struct transform_error refusal;
    unsigned errors = r->errors;
    size_t count = read_destinations(r, value, destinations);

    if (!auth_check_rule(r, value->key_place, source, RULE_SHARED))
        return;
    if (subject_check_subscription(source) != STATUS_OK || !bytes_is_word(source))
        auth_report(r, value->key_place, "Subject \"%.100s\" is not a valid subject", value->key);
    else if (r->errors == errors && !mappings_add(mappings, source, destinations, count, &refusal))
        auth_report(r, value->place, "Error adding mapping for \"%.100s\" : %s", value->key,
                    refusal.text);
}

static void read_block(struct auth_reading *r, const struct conf_value *block, bool is_unrouted,
                       struct mappings **mappings)
{
    const struct conf_value *value =
        auth_first_field(r, block, is_unrouted ? "unrouted" : "mappings");

    if (*mappings == NULL && (*mappings = mappings_new()) == NULL) {
        auth_report(r, block->place, "out of memory");
        return;
    }
    if (is_unrouted)
        mappings_let_drop_tails(*mappings);
    for (; value != NULL; value = value->next) {
        bool is_number = conf_is_text(value) && value->kind != CONF_STRING;

        if (!is_number || !value->used_as_variable) /* a variable, such as a weight */
            read_mapping(r, value, *mappings);
    }
}

void mappings_read(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_block(r, value, false, field);
}

void mappings_read_unrouted(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_block(r, value, true, field);
}
