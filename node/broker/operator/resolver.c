#include "node/broker/operator/resolver.h"

#include "node/auth/operator/account_claims.h"
#include "node/auth/operator/operator.h"
#include "node/broker/login/task.h"

#include <stdlib.h>

struct account_resolver {
    struct shard *home;
    struct resolver_listener listener;
};

struct fetch {
    struct task task; /* first */
    struct account_resolver *resolver;
    char key[NKEY_TEXT_LEN + 1];
};

struct account_resolver *resolver_open(struct shard *home, const struct resolver_listener *listener,
                                       const struct resolver_callbacks *callbacks)
{
    struct account_resolver *resolver = malloc(sizeof *resolver);

    (void)callbacks;
    if (resolver != NULL)
        *resolver = (struct account_resolver){.home = home, .listener = *listener};
    return resolver;
}

void resolver_close(struct account_resolver *resolver)
{
    free(resolver);
}

static void free_fetch(struct task *task)
{
    free(task);
}

static void read_preload(struct task *task, struct shard *home)
{
    struct fetch *f = (struct fetch *)task;
    const struct operator_trust *trust = home->options->auth->trust;
    struct account_claims_error error;
    struct account_claims *claims =
        account_claims_read(bytes_of_str(json_read_text(trust->preload, f->key)), &error);
    bool is_good = claims != NULL && operator_trusts(trust, claims->issuer);

    f->resolver->listener.fetched(f->resolver->listener.arg, f->key, is_good ? claims : NULL,
                                  "no valid token");
    account_claims_unref(claims);
    free(f);
}

bool resolver_fetch(struct account_resolver *resolver, struct bytes key)
{
    struct fetch *f = key.len == NKEY_TEXT_LEN ? malloc(sizeof *f) : NULL;

    if (f == NULL)
        return false;
    *f =
        (struct fetch){.task = {.done = read_preload, .discard = free_fetch}, .resolver = resolver};
    memcpy(f->key, key.data, key.len);
    task_send(resolver->home, &f->task, SHARD_HOME);
    return true;
}

void resolver_reload(struct account_resolver *resolver)
{
    (void)resolver;
}
