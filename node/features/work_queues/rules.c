#include "node/features/work_queues/rules.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/nats/subject.h"
#include "node/broker/api/intake.h"
#include "node/config/imports.h"
#include "node/config/key_rules.h"
#include "node/config/read/auth_read.h"

#include <stdlib.h>

#define MINUTE_NS (60 * (int64_t)CLOCK_NS_PER_SEC)

/* Leaves *out unchanged after reporting an error. <check> may be NULL. */
static void read_name(struct auth_reading *r, const struct conf_value *value,
                      enum status (*check)(struct bytes), const char *example, const char **out)
{
    const char *text = auth_text(r, value, value->key);
    struct bytes name = bytes_of_str(text == NULL ? "" : text);

    if (!auth_check_name(r, value->place, name))
        return;
    if (name.len > 0 && name.len <= WORK_QUEUE_NAME_MAX && bytes_is_word(name) &&
        (check == NULL || check(name) == STATUS_OK))
        *out = text;
    else if (text != NULL) {
        auth_report(
            r, value->place,
            "work_queues: %s is not valid; expected up to %d bytes without spaces, such as %s",
            value->key, WORK_QUEUE_NAME_MAX, example);
    }
}

/* Reads a duration of at most <minutes_max>. <limit> names that maximum in the error message. */
static int64_t read_time(struct auth_reading *r, const struct conf_value *value, int minutes_max,
                         const char *limit)
{
    int64_t ns = auth_duration_ns(value);

    if (ns <= 0 || ns > minutes_max * MINUTE_NS)
        auth_report(r, value->place, "%s: expected a duration such as 30s, above 0 and up to %s",
                    value->key, limit);
    return ns;
}

static void read_subject(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const char **subject = field;

    read_name(r, value, subject_check_subscription, "\"jobs.>\"", subject);
    if (*subject != NULL)
        auth_check_rule(r, value->place, bytes_of_str(*subject), RULE_OWN);
}

static void read_group(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_name(r, value, NULL, "workers", field);
}

static void read_dead_letter(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_name(r, value, subject_check_publish, "dead.jobs", field);
}

static void read_max_in_flight(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(int64_t *)field = auth_count(r, value, WORK_QUEUE_IN_FLIGHT_MAX);
}

static void read_max_pending(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(int64_t *)field = auth_count(r, value, INT64_C(1) << 40);
}

static void read_max_work(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(int64_t *)field = read_time(r, value, 24 * 60, "24h");
}

static void read_max_wait(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(int64_t *)field =
        read_time(r, value, INTAKE_WAIT_MINUTES_MAX, "10m; for longer waits, store the jobs");
}

static const struct block_key work_queue_keys[] = {
    {"subject", read_subject, BLOCK_FIELD(work_queue_rule, subject)},
    {"group", read_group, BLOCK_FIELD(work_queue_rule, group)},
    {"max_in_flight", read_max_in_flight, BLOCK_FIELD(work_queue_rule, max_in_flight)},
    {"max_work", read_max_work, BLOCK_FIELD(work_queue_rule, max_work_ns)},
    {"max_wait", read_max_wait, BLOCK_FIELD(work_queue_rule, max_wait_ns)},
    {"max_pending", read_max_pending, BLOCK_FIELD(work_queue_rule, max_pending)},
    {"dead_letter", read_dead_letter, BLOCK_FIELD(work_queue_rule, dead_letter)},
    {}};

/* Returns why the rule cannot be added, or NULL. */
static const char *find_error(const struct work_queue_option *option,
                              const struct work_queue_rule *rule)
{
    if (option != NULL && option->rule_count == WORK_QUEUE_RULES_MAX)
        return "there are too many entries";
    if (rule->dead_letter != NULL &&
        subject_matches(bytes_of_str(rule->subject), bytes_of_str(rule->dead_letter)))
        return "dead_letter must not match the subject of its own entry";
    for (uint32_t i = 0; option != NULL && i < option->rule_count; i++) {
        if (strcmp(option->rules[i].group, rule->group) == 0 &&
            subject_overlap(bytes_of_str(option->rules[i].subject), bytes_of_str(rule->subject)))
            return "the subjects of entries with the same group must not overlap";
    }
    return NULL;
}

static void add_rule(struct auth_reading *r, struct conf_place place,
                     const struct work_queue_rule *rule, struct auth_account *account)
{
    struct work_queue_option *option = account->of_modules[work_queues_slot];
    uint32_t count = option == NULL ? 0 : option->rule_count;
    const char *error = find_error(option, rule);

    if (error != NULL) {
        auth_report(r, place, "work_queues: %s", error);
    } else if (key_rules_find(account->key_rules, bytes_of_str(rule->subject),
                              bytes_of_str(rule->group)) != NULL) {
        auth_report(r, place, "the group \"%s\" is in both work_queues and queue_groups for \"%s\"",
                    rule->group, rule->subject);
    } else if ((option = realloc(option, sizeof *option + (count + 1) * sizeof *rule)) == NULL) {
        auth_report(r, place, "out of memory");
    } else {
        option->rules[count] = *rule;
        option->rule_count = count + 1;
        account->of_modules[work_queues_slot] = option;
    }
}

void work_queue_read(struct auth_reading *r, const struct conf_value *list,
                     struct auth_account *account)
{
    CONF_EACH (entry, list) {
        struct work_queue_rule rule = {
            .max_in_flight = 1, .max_work_ns = MINUTE_NS, .max_pending = 8 << 20};
        unsigned errors = r->errors;

        block_read_short(r, entry, work_queue_keys, &rule);
        if (r->errors != errors)
            continue;
        if (rule.subject == NULL || rule.group == NULL) {
            auth_report(r, entry->place, "work_queues: an entry needs a subject and a group");
        } else if (rule.max_wait_ns == 0) {
            auth_report(
                r, entry->place,
                "work_queues: an entry needs max_wait, the time that a job may stay queued. "
                "For requests, use the callers' timeout minus twice the duration of a job. "
                "For background jobs, use a separate entry with up to 10m");
        } else {
            add_rule(r, entry->place, &rule, account);
        }
    }
}

void work_queue_warn_of_imports(const struct auth_account *account)
{
    const struct work_queue_option *option = account->of_modules[work_queues_slot];

    for (uint32_t i = 0; option != NULL && account->imports != NULL && i < option->rule_count;
         i++) {
        const struct import_list *streams = &account->imports->of[IMPORT_STREAM];
        const char *subject = option->rules[i].subject;

        for (size_t k = 0; k < streams->count; k++) {
            if (subject_overlap(bytes_of_str(subject),
                                subject_transform_source(streams->items[k].outward))) {
                log_ratelimited(
                    LOG_WARN, "work_queue.imported_stream",
                    "account=%s subject=\"%s\" from=%s reason=\"the rule does not apply to an "
                    "imported stream; export the subject as a service instead\"",
                    account->name, subject, streams->items[k].account);
            }
        }
    }
}
