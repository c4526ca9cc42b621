/* account_links: which loaded accounts import from which, in operator mode. Internal to this directory.
 *
 * An account's token names the accounts that it imports from: its exporters. It keeps a reference to the entry of each,
 * which loads them. Each exporter also knows its importers. When its exports change, only those are linked again
 * (claims/linked_account.h). loaded_accounts.c calls these functions.
 *
 * Ownership  An entry has links while it has imports or importers.
 * Threads    The home shard's.
 * Limits     The first login of an account waits about LINKS_WAIT_NS for the tokens of its exporters, and of theirs.
 *            An unknown exporter is fetched again after pauses that grow to about a minute. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_ACCOUNT_LINKS_H
#define NATTER_NODE_FEATURES_OPERATOR_ACCOUNT_LINKS_H

#include "node/features/operator/loaded_accounts.h"

#define LINKS_WAIT_NS (500 * CLOCK_NS_PER_MS)

/* Call it when entry->claims has replaced <before>, and the entry is changed. Either may be NULL. */
void account_links_note_claims(struct loaded_account *entry, const struct account_claims *before);

/* Fills entry->linked from <claims> and those of its exporters. False when out of memory: see linked_account_init(). */
bool account_links_make(struct loaded_account *entry, struct account_claims *claims);

/* Call it when the account's stream imports have changed (entry->load.has_new_streams). Imports form chains: if C
 * imports from B, and B from A, then the subscriptions of C also depend on the imports of B. So this marks all direct
 * and indirect importers of the account's streams as changed, and sets <passes_new_streams> in their entries. */
void account_links_pass_on_streams(struct loaded_account *entry);

/* Call the first function for each entry when the node stops, and the second before the entry is freed then. */
void account_links_stop(struct loaded_account *entry);
void account_links_free(struct loaded_account *entry);

#endif
