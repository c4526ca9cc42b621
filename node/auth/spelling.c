/* spelling: finds rules that are valid subjects, but do not match what their author means. */
#include "lib/base/buffer.h"
#include "lib/mqtt/mqtt_topics.h"
#include "lib/nats/subject.h"
#include "node/auth/auth_read.h"

#define RULE_BYTES_MAX 200 /* a longer rule is not checked */

static bool has_old_escape(const char *rule)
{
    for (const char *at = strchr(rule, '%'); at != NULL; at = strchr(at + 1, '%')) {
        if (strspn(at + 1, "0123456789ABCDEF") >= 2)
            return true;
    }
    return false;
}

/* Finds "secret/#", and also "secret/door" if the node has devices. The name of a claim may have slashes. */
static struct bytes respell_topic(const struct auth_reading *r, struct bytes rule, char *out)
{
    struct mqtt_subjects subjects;
    struct bytes topic;
    bool is_topic = r->has_mqtt && rule.data[strcspn(rule.data, "./{")] == '/' &&
                    !mqtt_subject_to_topic(rule, out, &topic);

    if (mqtt_filter_to_subjects(rule, out, &subjects) &&
        (is_topic || subject_has_wildcard(subjects.subject)))
        return subjects.subject;
    return bytes_of("", 0);
}

/* Finds the wildcards of Redis and AMQP: "chat:*", "news*" and "jobs.#". */
static struct bytes respell_wildcards(struct bytes rest, struct buffer *out)
{
    bool is_changed = false;
    struct bytes token;

    while (subject_next_token(&rest, &token) && token.len > 0) {
        char last = token.data[token.len - 1];

        if (strchr(token.len == 1 ? "#+" : "*>", last) != NULL) {
            is_changed = true;
            for (token.len--; token.len > 0; buffer_put_str(out, "."))
                buffer_put(
                    out, bytes_take_until(&token, memchr(token.data, ':', token.len) ? ':' : '/'));
            token = bytes_of_str(rest.data == NULL && last != '+' ? ">" : "*");
        }
        buffer_put(out, token);
        buffer_put_str(out, rest.data == NULL ? "" : ".");
    }
    return is_changed ? buffer_bytes(out) : bytes_of("", 0);
}

void auth_check_spelling(struct auth_reading *r, struct conf_place place, const char *text,
                         auth_report_fn *report)
{
    struct bytes rule = bytes_of(text, strcspn(text, " \t"));
    char room[MQTT_SUBJECT_BYTES_MAX(RULE_BYTES_MAX)];
    struct buffer out = buffer_over(room, sizeof room);
    struct bytes meant;

    if (rule.len > RULE_BYTES_MAX || subject_check_subscription(rule) != STATUS_OK)
        return;
    meant = respell_topic(r, rule, room);
    if (meant.len == 0)
        meant = respell_wildcards(rule, &out);
    if (meant.len > 0) {
        report(r, place, "\"%.*s\" is taken literally, because rules name subjects; write \"%.*s\"",
               BYTES_ARG(rule), BYTES_ARG(meant));
    } else if (has_old_escape(text)) {
        auth_warn(r, place,
                  "\"%.*s\": claims and Redis channels are escaped with ~ now; write ~2E for %%2E, "
                  "and so on",
                  BYTES_ARG(rule));
    }
}
