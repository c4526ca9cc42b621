/* imports: streams and services that an account uses from other accounts.
 *
 *     accounts {
 *       SHOP { exports: [ { stream: "orders.>" }, { service: "stock.*", accounts: [WEB] } ] }
 *       WEB  { imports: [ { stream:  { account: SHOP, subject: "orders.eu.>" }, prefix: shop }
 *                         { service: { account: SHOP, subject: "stock.*" }, to: "ask.stock.$1" } ] }
 *     }
 *
 * Stream: SHOP publishes orders.eu.paid, clients of WEB receive shop.orders.eu.paid.
 * Service: clients of WEB send requests to ask.stock.7, SHOP receives them on stock.7 and responds.
 * An account can import what another account has imported itself.
 *
 * Ownership  Owns its imports, but may share those of streams with an earlier configuration.
 * Threads    Constant once read. Any thread may read.
 * Limits     IMPORT_HOPS_MAX and IMPORT_CHAINS_MAX. The configuration is rejected beyond them. */
#ifndef NATTER_NODE_AUTH_IMPORTS_H
#define NATTER_NODE_AUTH_IMPORTS_H

#include "lib/base/clock.h"
#include "lib/nats/subject_transform.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Accounts in the longest chain of imports. */
#define IMPORT_HOPS_MAX 8

/* Import chains that begin at one account. Each may need a subscription of its own (stream_import.h). */
#define IMPORT_CHAINS_MAX 1024

struct conf_value;
struct auth_reading;

enum import_kind { IMPORT_STREAM, IMPORT_SERVICE };

/* Responses to one request. */
enum response_kind {
    RESPONSE_SINGLE,
    RESPONSE_STREAM /* several; an empty one ends them. Also used for "chunked". */
};

struct import {
    char *account;                     /* the exporting account */
    struct subject_transform *outward; /* from the importing account's subjects to the exporter's */
    struct subject_transform *inward;  /* the reverse */
    bool shares; /* service: the request's Nats-Request-Info header names the client */
    /* allow_trace of a service's export, or of a stream's import: message traces show what happens there */
    bool allows_trace;
    enum response_kind response;
    int64_t threshold_ns; /* service: how long to wait for a response */
    bool is_from_system;  /* <account> is the system account */
};

struct import_list {
    struct import *items;
    size_t count;
    _Atomic unsigned *sharers; /* configurations that have <items>; NULL: only this one */
};

/* All imports of one account, indexed by enum import_kind. */
struct imports {
    struct import_list of[2];
};

void imports_free(struct imports *imports);

/* If both import the same streams, lets <fresh> use those of <before>, and returns true. Pointers to them then stay
 * valid when <before> is freed. Either may be NULL. No other thread may use <fresh> yet. False also when out of
 * memory. */
bool imports_share_streams(struct imports *fresh, struct imports *before);

/* Whether a subscription to <pattern> in the importing account receives anything through the
 * import. If so, *there is the pattern to subscribe to in the exporting account, written to <out>.
 * Patterns longer than about 28 KiB receive nothing. Nor do those with wildcards that would have more than
 * INTEREST_TOKENS_MAX tokens there. */
bool import_reaches(const struct import *import, struct bytes pattern,
                    char out[TRANSFORM_RESULT_MAX], struct bytes *there);

/* How long to wait for a response if the export does not say it. */
#define IMPORT_THRESHOLD_NS ((int64_t)(120 * CLOCK_NS_A_SECOND))

/* Reads the "exports" and "imports" of all accounts into r->auth, and reports imports without a
 * matching export. Internal to node/auth. */
void imports_read(struct auth_reading *r, const struct conf_value *accounts);

#endif
