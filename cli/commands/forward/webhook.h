/* webhook: the form of a webhook, its signature, and one attempt to post it.
 *
 * It follows Standard Webhooks 1.0.0 (https://www.standardwebhooks.com), with symmetric keys. All parts of a message go
 * into the JSON body, so they are signed, and cannot change the URL. Only a valid W3C trace context also becomes HTTP
 * headers. */
#ifndef NATTER_CLI_COMMANDS_FORWARD_WEBHOOK_H
#define NATTER_CLI_COMMANDS_FORWARD_WEBHOOK_H

#include "cli/base/args.h"
#include "cli/query/transfer.h"
#include "lib/nats/nats_client.h"

#include <openssl/types.h>

constexpr size_t WEBHOOK_SECRETS_MAX = 4;

struct webhook_endpoint {
    const char *url;
    const char *ca_file;      /* nullptr: the system's CA certificates */
    struct args_list headers; /* "Key: value", already checked */
    int64_t timeout_ms;       /* of one attempt */
    bool uses_proxy;
    EVP_MAC_CTX *keys[WEBHOOK_SECRETS_MAX];
    size_t key_count;
};

struct webhook {
    char id[sizeof "msg_" + 32];
    bool is_gap;
    size_t body_len;
    struct buffer text; /* the body, and then further HTTP headers, each with a NUL */
};

/* Checks the URL, and sets the keys from <secrets>: "whsec_BASE64", or several with blanks or line breaks between them.
 * Returns false after reporting the error. Call webhook_endpoint_fini() in either case. */
bool webhook_endpoint_init(struct webhook_endpoint *endpoint, const char *secrets);
void webhook_endpoint_fini(struct webhook_endpoint *endpoint);

/* Writes the body, and a random id. <event_id> may be empty. On failure, the text has failed. */
void webhook_init_message(struct webhook *webhook, const struct nats_message *message,
                          struct bytes event_id);

/* The same for an event of the <type> that concerns the whole subscription to <pattern>. */
void webhook_init_notice(struct webhook *webhook, const char *type, const char *pattern);
void webhook_fini(struct webhook *webhook);

/* Signs the webhook with the present time, and starts to post it once. It follows no redirect. Set the callback of <t>
 * first, and the limit of its body if the response is a reply. */
void webhook_post(const struct webhook_endpoint *endpoint, const struct webhook *webhook,
                  struct transfer *t);

struct webhook_result {
    enum {
        WEBHOOK_DELIVERED,
        WEBHOOK_TRY_AGAIN, /* the answer is about the endpoint, or there is none */
        WEBHOOK_REJECTED,  /* the answer is about this message */
        WEBHOOK_GONE       /* the endpoint wants no more webhooks */
    } outcome;
    long http_status; /* 0: no response */
    char error[128];  /* one line without a part of the URL or the response; empty if delivered */
};

/* <has_caller>: somebody waits for the response, and can decide what a status of 4xx means. */
struct webhook_result webhook_read_result(const struct transfer *t, bool has_caller);

#endif
