/* api_request: sends requests to the API and checks the answers.
 *
 * Requests go to the registry of fixture.h. JSON is compared by value: the order of members does
 * not matter.
 *
 * Threads   One. An answer is valid until the next request. */
#ifndef NATTER_TESTS_UNIT_LOOKUPD_API_REQUEST_H
#define NATTER_TESTS_UNIT_LOOKUPD_API_REQUEST_H

#include "lookupd/console/api/endpoints.h"
#include "lookupd/discovery/api/query.h"

#include <jansson.h>

extern struct api_facts facts;        /* 0 until set */
extern struct http_header ask_header; /* sent with each request, unless its name is empty */
extern struct api_caller ask_caller;  /* an operator until set */

/* Sends a request such as "/nodes?limit=1" (GET) or "POST /nodes/a/drain". */
struct api_reply *ask(const char *question);

/* Sends a request and returns the body as text. */
const char *ask_text(const char *question);

/* Sends a request and returns the body as JSON. Call json_decref() on it. */
json_t *ask_json(const char *question);

/* Fails unless the answer has this status and this JSON. */
void expect_answer(const char *question, int status, const char *json);

/* Fails unless the answer contains this JSON at <path>, such as "nodes.0.interest". */
void expect_part(const char *question, const char *path, const char *json);

/* The JSON at <path>, compact and with sorted members, or "nothing". */
const char *part_of(const char *question, const char *path);

/* The postponed answer to the last request. Fails if the request was answered at once. */
const struct api_later *ask_later(void);

/* The JSON at <path> in the answer that the last ask() has postponed. Fails if it is not ready. <question> is the
 * same. */
const char *later_part(const char *question, const char *path);

/* Frees the last answer. Call it at the end of a test. */
void ask_fini(void);

#endif
