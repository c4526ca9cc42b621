/* call: one API request, its parameters, and the parts that all answers share.
 *
 * Threads   The registry's thread.
 * Memory    Allocates only in the reply's body. The buffer remembers a failure, and api_answer()
 *           checks it once at the end. */
#ifndef NATTER_LOOKUPD_HTTP_CALL_H
#define NATTER_LOOKUPD_HTTP_CALL_H

#include "lib/json/read.h"
#include "lib/nats/server_info.h"
#include "lookupd/http/api.h"

#define CALL_NAME_SIZE 1024
#define CALL_ACCOUNT_SIZE (SUBJECTS_ACCOUNT_MAX + 1)
#define CALL_CLUSTER_SIZE 256 /* the same as in struct event_filter */
#define CALL_ZONE_SIZE 64

struct api_call {
    struct registry *registry;
    const struct api_facts *facts;
    const struct http_request *request;
    struct api_reply *reply;
    const struct api_caller *caller; /* NULL when <later> is set */
    char name[CALL_NAME_SIZE];       /* the decoded path component matched by '*', or "" */
    char account[CALL_ACCOUNT_SIZE]; /* these two are set by call_scope() */
    char cluster[CALL_CLUSTER_SIZE];
    char own_account[CALL_ACCOUNT_SIZE]; /* what call_account() returns, and its default */
    struct api_later *later;             /* set when the answers have arrived; see call_wait() */
    uint32_t later_max;                  /* the caller's part of API_LATER_MAX */
};

/* Replaces the answer by an error: this status and {"message":<message>}. */
void call_refuse(struct api_call *call, int status, const char *message);

/* The same with a human-readable "text". */
void call_explain(struct api_call *call, int status, const char *message, const char *text);

/* Like call_refuse() with status 401, which makes browsers ask for a login. */
void call_refuse_login(struct api_call *call, const char *message);

/* --- answers that need those of nodes --------------------------------------------------------- */

/* A request to nodes, and how their answers are collected. */
struct later_kind {
    const char *what; /* such as "CONNZ" */
    /* Takes the answer of <member>, which is nodes[index]. False if it is invalid. */
    bool (*take)(struct api_later *later, uint32_t index, struct member *member, struct bytes json);
    void (*fini)(struct api_later *later); /* frees what <state> points to; may be NULL */
};

struct later_node {
    char id[64];
    char name[SERVER_INFO_NAME_MAX + 1];
    bool has_answered;
};

/* A route's function calls call_wait(), writes the question, asks nodes, and returns. When all have answered or timed
 * out, it is called again with call->later set. */
struct api_later {
    struct registry *registry;
    const struct later_kind *kind;
    void *state;            /* of the route's function */
    struct buffer question; /* the members of a JSON object */
    uint32_t waiting;
    char own_account[CALL_ACCOUNT_SIZE]; /* of the call */
    uint32_t node_count;
    struct later_node nodes[]; /* room for all members */
};

/* Postpones the answer. Its state begins as <state_bytes> zeros. NULL after an error answer. */
struct api_later *call_wait(struct api_call *call, const struct later_kind *kind,
                            size_t state_bytes);

/* Expects an answer of <member>, and returns its index. Call it at most once for each member. */
uint32_t later_add_node(struct api_later *later, const struct member *member);

/* Sends the question to <member>, which is nodes[index]. If that fails, the node counts as missing. */
void later_ask(struct api_later *later, uint32_t index, struct member *member);

/* Begins the answer with the nodes that have not answered: {"missing_nodes":[...] */
void later_begin_answer(const struct api_later *later, struct buffer *out);

/* --- parameters: on a bad one, these functions write the error answer and return false -------- */

/* Checks that each parameter is one of <known>: names that are separated by spaces. NULL allows all. */
bool call_check_names(struct api_call *call, const char *known);

/* Reads "account". If it is missing, <out> is the only account of a limited user, otherwise "". A name becomes its
 * key (account_names.h). Never read this parameter with call_text(). */
bool call_account(struct api_call *call, char out[CALL_ACCOUNT_SIZE]);

/* Writes "name_tag" if <account> is a key whose name is known. */
void call_put_name_tag(const struct api_call *call, struct bytes account);

/* Writes <value> into the reply. <flags> are those of json_dumps(), besides JSON_COMPACT. */
void call_put_json(const struct api_call *call, const char *name, const json_t *value,
                   size_t flags);

/* "" if the parameter is missing. */
bool call_text(struct api_call *call, const char *name, char *out, size_t size);

/* Like call_text(), but an empty or missing parameter is an error. */
bool call_needed_text(struct api_call *call, const char *name, char *out, size_t size);

struct number_range {
    uint64_t usual; /* if the parameter is missing */
    uint64_t min;
    uint64_t max;
};
bool call_number(struct api_call *call, const char *name, struct number_range range, uint64_t *out);

/* Reads call_account() (by default the global account) and "cluster". The texts in <out> belong to
 * <call>. */
bool call_scope(struct api_call *call, struct subjects_scope *out);

/* --- pages: "offset" and "limit" select a part of a list -------------------------------------- */

struct page {
    uint64_t offset;
    uint64_t limit;
    uint64_t total; /* items found so far */
};

/* Reads "offset" and "limit". */
bool call_page(struct api_call *call, struct page *page);

/* Counts one more item. True if it belongs to the page. */
bool page_takes(struct page *page);

/* Writes the end of the list and of the answer: "],"total":N,"offset":N,"limit":N}". */
void page_end(const struct page *page, struct buffer *out);

/* Like page_end(), for lists of subjects or what follows from them. Adds "incomplete_nodes", if subjects of some nodes
 * were ignored. */
void page_end_subjects(const struct page *page, const struct api_call *call);

/* Whether subjects of some nodes were ignored, so that something that was not found may exist. */
bool call_lacks_subjects(const struct api_call *call);

/* --- filters ---------------------------------------------------------------------------------- */

/* Whether <text> matches the filter <asked>. An empty filter matches everything. */
static inline bool call_wants(const char *asked, const char *text)
{
    return asked[0] == '\0' || strcmp(asked, text) == 0;
}

#endif
