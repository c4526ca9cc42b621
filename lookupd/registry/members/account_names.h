/* account_names: the names of accounts that nodes know by their public keys, as they do in operator mode.
 *
 *     RS+ ADYC...MRF6 orders.*        --->  a new key
 *                                     <---  $SYS.REQ.SERVER.<id>.ACCOUNTZ {"account":"ADYC...MRF6"}
 *     {..."name_tag":"shop"...}       --->
 *
 * Everything else in the daemon uses the key. A name is untrusted text, and need not be unique. The daemon knows only
 * the accounts that are in use, so it cannot prove that a name is unique. A name therefore selects an account only with
 * the option trust_account_names, and never grants access.
 *
 * Ownership  Owns its entries. Returned texts are valid until the registry gets input or a tick.
 * Threads    The registry's thread.
 * Limits     Those below. An account beyond ACCOUNT_NAMES_MAX has only its key. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_ACCOUNT_NAMES_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_ACCOUNT_NAMES_H

#include "lib/base/bytes.h"
#include "lib/base/clock.h"
#include "lib/base/table.h"

struct account_name;
struct member;
struct registry;

#define ACCOUNT_NAMES_MAX 150000     /* entries of about 200 bytes */
#define ACCOUNT_NAME_TAG_MAX 63      /* bytes, as in a DNS label */
#define ACCOUNT_NAMES_ASKED_MAX 16   /* requests without an answer */
#define ACCOUNT_NAMES_RENEWED_MAX 50 /* in one account_names_renew() */
#define ACCOUNT_NAME_RENEW_NS (30 * CLOCK_NS_PER_SEC)
#define ACCOUNT_NAME_KEPT_NS (3600 * CLOCK_NS_PER_SEC) /* after the account's last subscription */

struct account_name_queue {
    struct account_name *oldest;
    struct account_name *newest;
};

struct account_names {
    struct table by_key;
    struct account_name_queue due; /* an entry in neither queue waits for its answer */
    struct account_name_queue asked;
    uint32_t waiting; /* requests */
};

/* Notes that <member> has this account, and asks for the name if <account> is a new key. Returns the same as
 * account_names_get(). */
const char *account_names_note(struct member *member, struct bytes account);

/* Returns "" if the name is unknown, too long, not printable, or looks like a key or like "$G" or "*". */
const char *account_names_get(const struct registry *registry, struct bytes account);

/* Counts the accounts with this name, without regard to case, and sets *key to one of them. Looks at every entry. */
uint32_t account_names_find(const struct registry *registry, const char *name, const char **key);

/* Asks for some old names again, and forgets unused accounts. Call it every few seconds. */
void account_names_renew(struct registry *registry);

void account_names_member_left(struct registry *registry, const struct member *member);
void account_names_fini(struct account_names *names);

#endif
