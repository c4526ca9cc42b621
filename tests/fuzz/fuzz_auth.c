/* fuzz_auth: any configuration of users, permissions and mappings, with any CONNECT.
 *
 * Line 1 is the JSON of a CONNECT. Line 2 is a subject, perhaps with a queue group. The rest is the configuration. It
 * must either be accepted or cause an error message. Credentials must be right, wrong or need a hash check. A client
 * that may subscribe to a subject must receive it, and a valid subject must map to a valid one. */
#include "lib/base/conf.h"
#include "lib/nats/connect.h"
#include "lib/nats/subject.h"
#include "node/auth/credentials.h"
#include "node/config/read/auth_build.h"
#include "node/features/operator/operator_state.h"
#include "node/features/work_queues/rules.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static unsigned complaints;

static void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg;
    (void)place;
    assert(text[0] != '\0');
    complaints++;
}

static struct bytes take_line(struct bytes *text)
{
    const char *end = text->len == 0 ? NULL : memchr(text->data, '\n', text->len);
    size_t len = end == NULL ? text->len : (size_t)(end - text->data);
    struct bytes line = bytes_of(text->data, len);

    *text = bytes_after(*text, end == NULL ? len : len + 1);
    return line;
}

static void check_credentials(const struct auth *auth, struct bytes json)
{
    struct connect_options connect;
    struct credentials_result result;
    enum credentials_verdict verdict;

    connect_init(&connect);
    if (connect_read(json, &connect) == STATUS_OK) {
        verdict = credentials_check(auth,
                                    &(struct credentials){.user = connect.user,
                                                          .password = connect.pass,
                                                          .token = connect.auth_token,
                                                          .nkey = connect.nkey,
                                                          .signature = connect.sig,
                                                          .nonce = "PXoWU7zWAMt75FY",
                                                          .type = CONNECTION_STANDARD},
                                    &result);
        assert(result.user == NULL || verdict != CREDENTIALS_WRONG);
        assert(result.user != NULL || verdict != CREDENTIALS_RIGHT);
        assert((result.hash != NULL) == (verdict == CREDENTIALS_HASHED));
        assert(auth_asks(auth) || verdict == CREDENTIALS_RIGHT);
        assert(result.user == NULL || result.user == auth->no_auth_user ||
               auth_find_again(auth, result.user) == result.user);
    }
    connect_fini(&connect);
}

static void check_permissions(const struct permissions *p, struct bytes line)
{
    struct bytes subject;
    struct bytes queue;

    bytes_take_word(&line, &subject);
    bytes_take_word(&line, &queue);
    permissions_may_publish(p, subject);
    if (subject_check_subscription(subject) == STATUS_OK && !subject_has_wildcard(subject) &&
        permissions_may_subscribe(p, subject, queue) == SUBSCRIBE_ALLOWED)
        assert(permissions_may_receive(p, subject, queue));
}

static void check_mappings(const struct mappings *mappings, struct bytes line)
{
    static char out[TRANSFORM_RESULT_MAX];
    struct random chance;
    struct mapping_request request = {.cluster = bytes_of_str("east"), .chance = &chance};
    struct mapped mapped;

    random_init(&chance, 1);
    bytes_take_word(&line, &request.subject);
    mapped = mappings_apply(mappings, &request, out);
    if (mapped.outcome != MAPPING_CHANGED)
        return;
    assert(subject_is_matchable(mapped.subject));
    /* A wildcard that a client has published stays, but a mapping never makes one. */
    if (subject_check_publish(request.subject) == STATUS_OK)
        assert(subject_check_publish(mapped.subject) == STATUS_OK);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes text = bytes_of((const char *)data, size);
    struct bytes json = take_line(&text);
    struct bytes subject = take_line(&text);
    struct auth_listener listener = {.complain = complain};
    struct auth_sources sources = {.of_modules = {{.key = "work_queues", .read = work_queue_read}}};
    struct conf_error error;
    struct conf *conf = conf_read_text(text, NULL, &error);
    const struct conf_value *no_auth_user;
    struct auth *auth;

    if (conf == NULL)
        return 0;
    complaints = 0;
    no_auth_user = conf_find(conf_root(conf), "no_auth_user");
    sources.authorization = conf_find(conf_root(conf), "authorization");
    sources.accounts = conf_find(conf_root(conf), "accounts");
    sources.mappings = conf_find(conf_root(conf), "mappings");
    sources.unrouted = conf_find(conf_root(conf), "unrouted");
    sources.last_value = conf_find(conf_root(conf), "last_value");
    sources.queue_groups = conf_find(conf_root(conf), "queue_groups");
    sources.tenants = conf_find(conf_root(conf), "tenants");
    sources.no_auth_user = no_auth_user == NULL ? NULL : no_auth_user->text;
    sources.slow_subscribers = conf_find(conf_root(conf), "slow_subscribers");
    sources.authority = operator_module.authority;
    sources.authority_options = &(struct operator_options){0};
    auth = auth_build(&sources, &listener);
    assert((auth == NULL) == (complaints > 0));
    if (auth != NULL) {
        check_credentials(auth, json);
        for (const struct permissions *p = auth->permissions; p != NULL; p = p->next)
            check_permissions(p, subject);
        for (size_t i = 0; i < auth->account_count; i++) {
            if (auth->accounts[i].mappings != NULL)
                check_mappings(auth->accounts[i].mappings, subject);
            if (auth->accounts[i].unrouted != NULL)
                check_mappings(auth->accounts[i].unrouted, subject);
        }
    }
    auth_free(auth);
    conf_free(conf);
    return 0;
}
