/* fake_resolver: a node with a full resolver in a temporary directory, and a route to a nats-server that has one, too.
 *
 * The node trusts the key "O" of signed_token.h. The disk works only in
 * run_tasks() of fake_operator.h.
 *
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_BROKER_FAKE_RESOLVER_H
#define NATTER_TESTS_UNIT_BROKER_FAKE_RESOLVER_H

#include "node/features/operator/resolver/resolver_job.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_operator.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/signed_token.h"

#include <assert.h>
#include <dirent.h>
#include <limits.h>
#include <unistd.h>

#define RESOLVER_INBOX "$SYS._INBOX.id-m.CLAIMS."

static char resolver_dir[PATH_MAX];

static inline struct fake_route *fake_resolver_joins(const char *name)
{
    struct fake_route *n = fake_route_dials_in(name);

    fake_route_say(n, "RS+ $SYS $SYS.REQ.CLAIMS.PACK responder 1\r\n"
                      "RS+ $SYS $SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP\r\nRS+ $SYS reply\r\n");
    return n;
}

/* Sends a message in the system account, with the reply subject "reply". */
static inline void fake_resolver_sends(struct fake_route *n, const char *subject,
                                       struct bytes payload)
{
    fake_route_sayf(n, "RMSG $SYS %s %s %zu\r\n", subject,
                    strcmp(subject, "$SYS.REQ.CLAIMS.PACK") == 0 ? "+ reply responder" : "reply",
                    payload.len);
    if (payload.len > 0)
        fake_route_say_bytes(n, payload);
    fake_route_say(n, "\r\n");
}

static inline struct fake_route *fake_resolver_open(void)
{
    static char system_key[NKEY_TEXT_LEN + 1];

    snprintf(system_key, sizeof system_key, "%s", test_key("Asystem"));
    snprintf(resolver_dir, sizeof resolver_dir, "%s/natter-resolver-XXXXXX",
             getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
    if (mkdtemp(resolver_dir) == NULL)
        abort();
    cluster_open(1);
    configure(text_of("trusted_keys: %s\nsystem_account: %s\n"
                      "resolver { type: full, dir: \"%s\", allow_delete: true }",
                      test_key("O"), system_key, resolver_dir));
    fake_operator_open();
    return fake_resolver_joins("b");
}

static inline void fake_resolver_close(void)
{
    DIR *dir = opendir(resolver_dir);

    fake_operator_close();
    assert(dir != NULL);
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;)
        unlinkat(dirfd(dir), entry->d_name, 0);
    closedir(dir);
    rmdir(resolver_dir);
}

static inline bool is_stored(const char *key)
{
    return access(text_of("%s/%s.jwt", resolver_dir, key), F_OK) == 0;
}

#endif
