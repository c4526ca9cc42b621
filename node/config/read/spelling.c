/* spelling: finds rules that are valid subjects, but do not match what their author means.
 *
 * A *rule* is any subject in the configuration, such as a permission. Rules always have the syntax of NATS, also for
 * clients of MQTT or Redis. So deny: "secret/#" is one literal token, and protects nothing. auth_check_spelling()
 * (auth_read.h) suggests "secret.>". It asks the protocol modules first, through the respeller, and then looks for
 * foreign wildcards itself. */
#include "lib/base/buffer.h"
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"

#define RULE_BYTES_MAX 200 /* a longer rule is not checked */

/* Rewrites the wildcards of other systems into <out>. Returns an empty text if the rule has none.
 *
 *     "chat:*" --> "chat.>"      "news*" --> "news.>"      "jobs.#" --> "jobs.>"      "a.+.b" --> "a.*.b"
 *
 * A token is suspect if it is "#" or "+", or if it ends in '*' or '>' after other characters. Those characters are
 * split into tokens at ':', or else at '/'. rest.data is NULL at the last token. */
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
    if (r->sources->respeller.run != NULL)
        r->sources->respeller.run(r->sources->respeller.options, rule, &out);
    meant = out.len > 0 ? buffer_bytes(&out) : respell_wildcards(rule, &out);
    if (meant.len > 0) {
        report(r, place, "\"%.*s\" is taken literally, because rules name subjects; write \"%.*s\"",
               BYTES_ARG(rule), BYTES_ARG(meant));
    }
}
