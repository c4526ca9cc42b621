/* resolver_job: one piece of a resolver's work.
 *
 * A job is a task (api/task.h). It goes from the home shard to the thread for the disk and back, as often as needed.
 * That thread verifies tokens. With a directory, it runs account_files_work(), which does what the table says.
 *
 *     kind     input             result
 *     FETCH    key, token?       merges the token; <claims> of the newest one
 *     MERGE    key, token        stores it unless it is known or older; then <claims>
 *     UPDATE   key?, token       stores it; <claims>
 *     DELETE   the request       <key>: its signer; <out>: the keys of the accounts, one after another
 *     LOOKUP   key               <out>: the token
 *     LIST                       <out>: all keys, as a JSON list
 *     PACK     a hash?           <out>: the next tokens, each as "<key>|<token>" and a NUL
 *     SYNC                       removes expired tokens; <out>: the hash of all others
 *
 * "?" marks an optional input. A token, request or hash is in <in>. resolver_job.c has the checks of a token that
 * resolver.c and account_files.c share.
 *
 * Ownership  The resolver owns its jobs, and a job its buffers and a reference to its claims.
 * Threads    One at a time has a job. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_RESOLVER_RESOLVER_JOB_H
#define NATTER_NODE_FEATURES_OPERATOR_RESOLVER_RESOLVER_JOB_H

#include "lib/login/fair_queue.h"
#include "node/broker/api/feature.h"
#include "node/features/operator/claims/nats_jwt.h"
#include "node/features/operator/claims/operator.h"

enum job_kind {
    JOB_FETCH,
    JOB_MERGE,
    JOB_UPDATE,
    JOB_DELETE,
    JOB_LOOKUP,
    JOB_LIST,
    JOB_PACK,
    JOB_SYNC,
    JOB_SYNC_END, /* it only waits for the MERGE jobs before it */
    JOB_ANSWER    /* of another server to a LOOKUP; it needs no job of its own */
};

struct resolver_job {
    struct slow_task slow; /* first */
    /* The resolver's copy, in which only <keys>, <key> and <resolver> are set. */
    const struct operator_trust *trust;
    enum job_kind kind;
    char key[NKEY_TEXT_LEN + 1];
    struct buffer in;
    struct buffer out;
    struct account_claims *claims;
    const char *error; /* a constant text; NULL: none */
    uint32_t failures; /* DELETE: accounts whose files have stayed */
    /* PACK: its place in the table of accounts, and the size of that table. It starts again if the size changes. */
    uint32_t at, slots;
    /* UPDATE: do not store the token, since the account is not in use. A resolver of the type "cache" clears this if it
     * has a file for the account. */
    bool is_skipped;
    bool is_answered;   /* FETCH: the URL or the other servers have said whether they know it */
    bool is_unfinished; /* work() needs the job again */

    /* for resolver.c */
    /* FETCH, MERGE: it has been queued to ask other servers or the URL. SYNC_END: this is not its first run. */
    bool has_asked;
    uint32_t awaited;     /* servers that have not answered */
    struct http_get *get; /* a request to the URL; or NULL */
    size_t bytes;         /* its part of the backlog */
    /* FETCH: the IP network of the client that needs the account. Networks take turns. */
    uint64_t network;
    struct fair_item item;
    struct account_resolver *resolver;
    struct job_queue *queue; /* NULL: it is on its way as a task */
    struct resolver_job *older, *newer;
    struct deadline deadline; /* sends it to the thread */
    struct bytes reply;       /* in <memory> */
    char memory[];
};

/* Decodes an account's token, but does not verify it. Returns NULL if it names job->key and a trusted issuer, and
 * otherwise the reason. Fills in a key that is "". Call nats_jwt_fini() in any case. */
const char *resolver_job_peek(struct resolver_job *job, struct bytes token, struct nats_jwt *jwt);

/* Sets <claims> or <error>. True if a trusted key has signed the token for this account. An UPDATE also fails
 * if the token is not valid yet. */
bool resolver_job_read(struct resolver_job *job, struct bytes token);

/* In resolver.c, on the home shard: ends a request to the URL or to other servers. <token> is empty if they have
 * none. */
void resolver_job_answer(struct resolver_job *job, struct bytes token);

#endif
