/* account_links: which loaded accounts import from which, in operator mode. Internal to this folder.
 *
 * An account with claims holds the entries of all accounts that its imports name, and so loads them. When the exports
 * of one of them change, only its importers are linked again (node/features/operator/claims/linked_account.h).
 *
 * Ownership  An entry has links while it has imports or importers.
 * Threads    The home shard's.
 * Limits     The first login of an account waits about LINKS_WAIT_NS for the tokens of its exporters, and of theirs.
 *            An unknown exporter is fetched again after pauses that grow to about a minute. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_ACCOUNT_LINKS_H
#define NATTER_NODE_FEATURES_OPERATOR_ACCOUNT_LINKS_H

#include "node/features/operator/loaded_accounts.h"

#define LINKS_WAIT_NS (500 * CLOCK_NS_A_MS)

/* Call it when entry->claims has replaced <before>, and the entry is changed. Either may be NULL. */
void account_links_note_claims(struct loaded_account *entry, const struct account_claims *before);

/* Fills entry->linked from <claims> and those of its exporters. False when out of memory: see linked_account_init(). */
bool account_links_make(struct loaded_account *entry, struct account_claims *claims);

/* Call it when account_configure() has set <has_new_streams>. Changes all accounts that import these streams, also
 * through others, and sets <passes_new_streams> in their entries. */
void account_links_pass_on_streams(struct loaded_account *entry);

/* For struct authority. Idle accounts keep their exporters only if an account in use imports from them, also through
 * others. The rest is unloaded, so accounts that import from each other are freed, too. */
void account_links_sweep(struct shard *home);

/* Call the first function for each entry when the node stops, and the second before the entry is freed then. */
void account_links_stop(struct loaded_account *entry);
void account_links_free(struct loaded_account *entry);

#endif
