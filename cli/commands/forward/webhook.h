/* webhook: the form of a webhook, its signature, and one attempt to post it.
 *
 * It follows Standard Webhooks 1.0.0 (https://www.standardwebhooks.com), with symmetric keys. All parts of a message go
 * into the JSON body, so they are signed, and cannot change the URL or the HTTP headers.
 *
 * Threads   Any number may post to one endpoint, each with its own CURL handle. */
#ifndef NATTER_CLI_COMMANDS_FORWARD_WEBHOOK_H
#define NATTER_CLI_COMMANDS_FORWARD_WEBHOOK_H

#include "cli/base/args.h"
#include "lib/base/buffer.h"

#include <curl/curl.h>
#include <nats/nats.h>
#include <openssl/types.h>

constexpr size_t WEBHOOK_SECRETS_MAX = 4;

struct webhook_endpoint {
    const char *url;
    const char *ca_file;      /* nullptr: the system's CA certificates */
    struct args_list headers; /* "Key: value", already checked */
    int64_t timeout_ms;       /* of one attempt */
    EVP_MAC_CTX *keys[WEBHOOK_SECRETS_MAX];
    size_t key_count;
};

struct webhook {
    char id[sizeof "msg_" + 32];
    struct buffer body;
};

/* Checks the URL, and sets the keys from <secrets>: "whsec_BASE64", or several with blanks or line breaks between them.
 * Returns false after reporting the error. Call webhook_endpoint_fini() in either case. */
bool webhook_endpoint_init(struct webhook_endpoint *endpoint, const char *secrets);
void webhook_endpoint_fini(struct webhook_endpoint *endpoint);

/* Writes the body, and a random id. <event_id> may be nullptr. On failure, the body has failed. The caller frees it. */
void webhook_init_message(struct webhook *webhook, natsMsg *msg, const char *event_id);

/* The same for an event of the <type> that concerns the whole subscription to <pattern>. */
void webhook_init_notice(struct webhook *webhook, const char *type, const char *pattern);

struct webhook_result {
    enum { WEBHOOK_DELIVERED, WEBHOOK_TRY_AGAIN, WEBHOOK_REJECTED } outcome;
    long http_status;       /* 0: no response */
    int64_t retry_after_ms; /* 0: the response does not say */
    char error[128]; /* one line without a part of the URL or the response; empty if delivered */
};

/* Signs the webhook with the present time, and posts it once. It follows no redirect. <response> receives the body, and
 * a longer one than its limit is an error. With nullptr, only the status counts. */
struct webhook_result webhook_post(const struct webhook_endpoint *endpoint, CURL *curl,
                                   const struct webhook *webhook, struct buffer *response);

#endif
