/* put_terms: writes the exports, imports, mappings and limits of an account, for /accountz.
 *
 * Exports come from the configuration, which has already been validated. Imports and mappings are those in use.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_MONITOR_PUT_TERMS_H
#define NATTER_NODE_MONITOR_PUT_TERMS_H

#include "lib/json/doc.h"

struct account;
struct options;

/* Writes "expired", "complete", "mappings", "unrouted", "exports", "imports" and "limits", unless they are empty. */
void put_terms(struct doc *doc, const struct options *options, const struct account *account);

#endif
