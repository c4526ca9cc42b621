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
 * An account can import what another account has imported itself, if that export is public or names it too.
 *
 * In this module, *here* is a subject in the importing account, and *there* the same subject in the exporting
 * account. A *chain* is a path of imports, such as A imports from B, which imports from C. *Tokens* are the account
 * JWTs of operator mode.
 *
 * Ownership  Owns its imports, but may share those of streams with an earlier configuration.
 * Threads    Constant once read. Any thread may read.
 * Limits     IMPORT_HOPS_MAX and IMPORT_CHAINS_MAX. A configuration is rejected beyond them. The imports of
 *            tokens change one account at a time, so they are cut off where they are followed: struct import_walk. */
#ifndef NATTER_NODE_CONFIG_IMPORTS_H
#define NATTER_NODE_CONFIG_IMPORTS_H

#include "lib/base/clock.h"
#include "lib/nats/subject_index.h"
#include "lib/nats/subject_transform.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Accounts in the longest chain of imports. */
#define IMPORT_HOPS_MAX 8

/* Import chains that begin at one account. Each may need a subscription of its own (stream_import.h). */
#define IMPORT_CHAINS_MAX 1024

/* Imports of other accounts that these chains may pass, whether they match or not. Only for imports from tokens. */
#define IMPORT_VISITS_MAX 65536

/* Each import of the first account may follow at least this many chains and imports, even if earlier ones have used
 * up both limits. Otherwise an exporter with thousands of imports of its own could exhaust the walk, and cut its
 * importer off from all other accounts. */
#define IMPORT_CHAINS_MIN 4
#define IMPORT_VISITS_MIN 64

struct conf_value;

enum import_kind { IMPORT_STREAM, IMPORT_SERVICE };

static inline const char *import_kind_name(enum import_kind kind)
{
    return kind == IMPORT_STREAM ? "stream" : "service";
}

/* Responses to one request. */
enum response_kind {
    RESPONSE_SINGLE,
    RESPONSE_STREAM /* several; an empty one ends them. Also used for "chunked". */
};

/* The list "accounts" of a configured export, which its imports share. */
struct admitted_accounts {
    _Atomic unsigned refs;
    size_t count;
    char *items[]; /* sorted */
};

/* Copies the texts of <list>. NULL when out of memory. */
struct admitted_accounts *admitted_accounts_new(const struct conf_value *list);
void admitted_accounts_unref(struct admitted_accounts *names); /* NULL is fine */

/* <names> may be NULL. */
bool admitted_accounts_have(const struct admitted_accounts *names, const char *name);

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
    /* Not every account may import the export. Chains pass this import only if they begin at one of <admitted>, which
     * may be NULL. The export of a token has no such list, since only a direct importer shows an activation token. */
    bool is_private;
    uint32_t hash; /* equal for duplicates */
    struct admitted_accounts *admitted;
};

struct import_list {
    struct import *items;
    size_t count;
    struct subject_index *index; /* of their subjects in the importing account; may be NULL */
    _Atomic unsigned *sharers;   /* configurations that have <items>; NULL: only this one */
};

/* All imports of one account, indexed by enum import_kind. */
struct imports {
    struct import_list of[2];
    bool is_unchecked; /* they come from a token, and may form cycles */
};

/* Streams or services that an account offers. The strings belong to the configuration or the token. */
struct export
{
    const char *account;
    enum import_kind kind;
    const char *subject;
    /* The length of a prefix of <subject> without wildcards, for a quick first comparison. 0 is always allowed. */
    size_t literal_len;
    /* NULL: any account may import it. Otherwise the list "accounts", or in a token the JSON of its revocations. */
    const void *restriction;
    struct admitted_accounts *admitted; /* for struct import; may be NULL */
    size_t account_position;            /* account_token_position, from 1; 0: none */
    enum response_kind response;
    int64_t threshold_ns; /* 0: IMPORT_THRESHOLD_NS */
    bool allows_trace;
};

/* An import, as the configuration or a token asks for it. The strings belong to them. */
struct wanted_import {
    enum import_kind kind;
    const char *importer;
    const char *account; /* the exporter */
    const char *subject; /* in the exporting account */
    const char *prefix;  /* before the subject in the importing account; NULL: none */
    const char *to;      /* the subject in the importing account; NULL: the same */
    bool shares;
    bool allows_trace;
};

/* Returns the token of <subject> at an account_token_position, or an empty one. */
struct bytes import_token_at(const char *subject, size_t position);

/* Finds the export that allows the import, or returns NULL. As in nats-server, exports with exactly the same subject
 * take precedence, even if they refuse it. <admits> decides about those with a restriction. */
const struct export *exports_find(const struct export *exports, size_t count,
                                  const struct wanted_import *wanted,
                                  bool (*admits)(const struct export *export, const void *arg),
                                  const void *arg);

/* Adds the import to *imports, which may be NULL at first. Returns false and fills *refusal if its subjects do not fit
 * each other, if it exists already, or if memory runs out. */
bool imports_add(struct imports **imports, const struct wanted_import *wanted,
                 const struct export *export, struct transform_error *refusal);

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

/* Follows the imports of one kind from account to account, within the limits. Start with import_walk_from(). */
struct import_walk {
    const char *accounts[IMPORT_HOPS_MAX + 1];  /* those on the path; the last is the current one */
    const struct import *path[IMPORT_HOPS_MAX]; /* leads from each of them to the next */
    unsigned hops;
    unsigned chains_left;
    unsigned visits_left;
    bool is_cut; /* a limit or a cycle has ended a chain */
};

static inline struct import_walk import_walk_from(const char *account)
{
    return (struct import_walk){
        .accounts = {account}, .chains_left = IMPORT_CHAINS_MAX, .visits_left = IMPORT_VISITS_MAX};
}

/* Returns how many of the current account's <imports> the caller may look at. They may be NULL. */
size_t import_walk_count(struct import_walk *walk, const struct imports *imports,
                         enum import_kind kind);

/* Begins a search among the first <count> of these imports, for those that may concern <subject> here. */
static inline void imports_search(struct subject_search *search, const struct imports *imports,
                                  enum import_kind kind, size_t count, struct bytes subject)
{
    subject_search_begin(search, imports == nullptr ? nullptr : imports->of[kind].index,
                         (uint32_t)count, subject);
}

/* Whether the export behind <import>, an import of the current account, admits the account where the walk began. */
bool import_walk_is_admitted(const struct import_walk *walk, const struct import *import);

/* Makes the exporter of <import>, which is one of <imports>, the current account. <there> is the subject or pattern in
 * that account. Returns false beyond the limits, or if the import closes a cycle. */
bool import_walk_enter(struct import_walk *walk, const struct imports *imports,
                       const struct import *import, struct bytes there);

static inline void import_walk_leave(struct import_walk *walk)
{
    walk->hops--;
}

/* How long to wait for a response if the export does not say it. */
#define IMPORT_THRESHOLD_NS ((int64_t)(120 * CLOCK_NS_PER_SEC))

#endif
