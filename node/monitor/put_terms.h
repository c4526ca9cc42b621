/* put_terms: writes the exports, imports, mappings and limits of an account, for /accountz.
 *
 * Exports and mappings come from the configuration, which has already been validated. Imports are those in use.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_MONITOR_PUT_TERMS_H
#define NATTER_NODE_MONITOR_PUT_TERMS_H

#include "node/monitor/page.h"

struct account;
struct options;

/* Writes "mappings", "exports", "imports" and "limits". Leaves out those that are empty. */
void put_terms(struct page *page, const struct options *options, const struct account *account);

/* Writes "expired" and "complete". In operator mode, also writes the issuer, tags and times of the account's token. */
void put_token(struct page *page, const struct options *options, const struct account *account);

#endif
