/* callout_answer: reads the answer of an auth callout service, and judges it by the rules of nats-server 2.15.
 *
 *     callout_answer_read()  -->  callout_answer_judge()  -->  callout_answer_fini()
 *
 * Both return NULL, or the reason for refusing the login. It is valid until callout_answer_fini().
 *
 * Threads    Any. callout_answer_read() takes about 0.2 ms. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_CALLOUT_ANSWER_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_CALLOUT_ANSWER_H

#include "node/features/operator/claims/user_claims.h"

struct callout_answer {
    /* of the request */
    char user_key[NKEY_TEXT_LEN + 1];
    char xkey[NKEY_TEXT_LEN + 1]; /* of the service; "": none */

    bool is_sealed;
    struct nats_jwt response;
    const char *token; /* of the user */
    struct user_claims user;
    char error[200]; /* of the service, cut; it may have any bytes */
};

/* Decrypts <payload>, checks both signatures, and that it answers the request of the server <server_id>. <secret> is
 * the X key of that server. Zero the struct first, apart from the members of the request. */
const char *callout_answer_read(struct callout_answer *answer, struct bytes payload,
                                const char *server_id, const uint8_t secret[NKEY_BYTES]);

/* Checks who has signed an answer that was read, and the account that it chooses. <claims> are those of the service's
 * account, or NULL without an operator. The checks of every user token are left to user_claims_admit(). */
const char *callout_answer_judge(const struct callout_answer *answer, const struct auth *auth,
                                 const struct account_claims *claims, uint64_t wall_ns);

void callout_answer_fini(struct callout_answer *answer);

#endif
