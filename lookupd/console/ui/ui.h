/* ui: the web UI that shows the cluster, under /ui/.
 *
 * The files contain no data of the cluster, so they need no login. The page's scripts read the HTTP API, and the
 * browser asks for a password when the API wants one.
 *
 * Threads   Any.
 * Memory    Allocates nothing. */
#ifndef NATTER_LOOKUPD_CONSOLE_UI_UI_H
#define NATTER_LOOKUPD_CONSOLE_UI_UI_H

#include "lib/net/http/server.h"

#include <stdbool.h>

/* Fills <answer> if the request is for the web UI: "/" leads to it. False for all other paths. The texts of the
 * answer are constant. */
bool ui_find_answer(const struct http_request *request, struct http_answer *answer);

#endif
