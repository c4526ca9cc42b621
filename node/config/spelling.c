/* spelling: finds rules that are valid subjects, but do not match what their author means. */
#include "lib/base/buffer.h"
#include "lib/nats/subject.h"
#include "node/config/auth_read.h"

#define RULE_BYTES_MAX 200 /* a longer rule is not checked */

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
    char room[4 * RULE_BYTES_MAX];
    struct buffer out = buffer_over(room, sizeof room);
    struct bytes meant;

    if (rule.len > RULE_BYTES_MAX || subject_check_subscription(rule) != STATUS_OK)
        return;
    if (r->respeller.run != NULL)
        r->respeller.run(r->respeller.options, rule, &out);
    meant = out.len > 0 ? buffer_bytes(&out) : respell_wildcards(rule, &out);
    if (meant.len > 0) {
        report(r, place, "\"%.*s\" is taken literally, because rules name subjects; write \"%.*s\"",
               BYTES_ARG(rule), BYTES_ARG(meant));
    }
}
