/* password_verifier: checks the passwords of clients and leaf nodes against bcrypt hashes, on its own thread.
 *
 * Shards queue a check through their password_verifier. lib/login/password_thread.h does it, and posts the result to
 * the worker that asked. If the client disconnects while its check waits, the check is cancelled. A password that has
 * fitted its hash before is accepted without a new check.
 *
 * Tokens with public keys (node/auth/tokens.h) have a second thread and queue of the same kind. One bcrypt check
 * takes as long as a thousand signatures, so in one queue each would hold up the other. Slow tasks use the second
 * thread, too (task_work() in api/task.h). Those that may wait for a disk have a third thread.
 *
 * A token that no key verifies waits for the next fetch of jwks_url (node/runtime/key_sources.h).
 *
 *     the worker            begin_verification()               report_verdict() --> login_answer()
 *     the checking thread            `--> the check --> post_result() --^
 *
 * Ownership  It owns the threads, which start with their first check, and the queues.
 * Threads    Call password_verifier_init(), _stop() and _fini() on the main thread. Any worker may use the
 *            password_verifier.
 * Limits     The queue holds PASSWORD_VERIFIER_QUEUE_MAX passwords. Beyond that, the network with the most waiting
 *            passwords has one refused. The same holds for PASSWORD_VERIFIER_TOKENS_MAX tokens. */
#ifndef NATTER_NODE_RUNTIME_LOOP_PASSWORD_VERIFIER_H
#define NATTER_NODE_RUNTIME_LOOP_PASSWORD_VERIFIER_H

#include "lib/login/password_thread.h"
#include "node/broker/shard/shard.h"

#define PASSWORD_VERIFIER_QUEUE_MAX 4096
#define PASSWORD_VERIFIER_TOKENS_MAX 20000

struct login;

struct password_verifier {
    struct password_thread thread;
    struct password_thread token_thread;
    struct password_thread disk_thread; /* for the tasks that may wait for a disk */
};

void password_verifier_init(struct password_verifier *password_verifier);

/* Ends the thread after the current check. Afterwards nothing is posted to workers. */
void password_verifier_stop(struct password_verifier *password_verifier);

/* Frees the rest of the queue. Call it after all clients have been freed. */
void password_verifier_fini(struct password_verifier *password_verifier);

/* Returns the memory of the check that the login waits for, or 0. Call it on the thread of the login's shard. */
size_t password_verifier_login_bytes(const struct login *login);

/* Lets the shard of a worker use the threads. */
void password_verifier_attach(struct password_verifier *password_verifier, struct shard *shard);

#endif
