/* transfer: HTTP requests, which run side by side on the loop.
 *
 * Each request has a new handle of libcurl, because libcurl 7.88 uses freed memory if a reused handle gets a response
 * that begins with a folded header. All of them share their connections. libcurl is loaded for the first request, since
 * its thirty libraries would otherwise make every command start several times slower.
 *
 * Errors   The process ends if libcurl cannot be loaded, or cannot prepare a request for lack of memory. */
#ifndef NATTER_CLI_QUERY_TRANSFER_H
#define NATTER_CLI_QUERY_TRANSFER_H

#include "lib/base/buffer.h"

#include <curl/curl.h>

/* clang-format off */
#define TRANSFER_FUNCTIONS(X) \
    X(global_init) X(version_info) X(slist_append) X(slist_free_all) X(url) X(url_cleanup) X(url_set) \
    X(easy_cleanup) X(easy_getinfo) X(easy_init) X(easy_setopt) X(easy_strerror) \
    X(multi_add_handle) X(multi_assign) X(multi_info_read) X(multi_init) X(multi_remove_handle) \
    X(multi_setopt) X(multi_socket_action)
/* clang-format on */

/* Valid after transfer_load(). */
extern struct libcurl {
#define TRANSFER_MEMBER(name) typeof(curl_##name) *name;
    TRANSFER_FUNCTIONS(TRANSFER_MEMBER)
} libcurl;

/* Set the members of the request, and leave the others zero. Only <url> is required. It must not move while it runs,
 * but the texts are needed only by transfer_start(), except for <post>. */
struct transfer {
    const char *url;
    struct bytes post;          /* makes it a POST, unless its data is nullptr */
    const char *const *headers; /* "Name: value", and then nullptr */
    const char *user;
    const char *password;
    const char *token;
    const char *ca_file;    /* nullptr: the system's CAs */
    bool trusts_system_cas; /* beside <ca_file>, which otherwise replaces them */
    bool skips_verify;
    const char *cert_file;
    const char *key_file;
    int64_t timeout_ms;
    int64_t connect_timeout_ms;
    bool keeps_dots; /* "/../" is part of the path */
    bool follows_redirects;
    bool only_connects;
    bool is_fresh;   /* it reuses no connection, DNS answer or CA certificates */
    bool closes;     /* its connection is not kept */
    bool uses_proxy; /* that of the environment */
    bool (*on_data)(struct transfer *t); /* <body> has grown. False ends the request */
    void (*on_done)(struct transfer *t);
    void *arg;

    /* The response. With a limit of 0 the body is discarded, and otherwise a longer one is an error. The caller frees
     * it. */
    struct buffer body;
    CURLcode code;
    long status;            /* 0: there is none */
    int64_t retry_after_ms; /* 0: it does not say */
    int system_errno;
    bool was_connected;
    bool
        has_new_connection; /* also if libcurl has repeated the request, because an old one had died */

    CURL *curl; /* nullptr: it is not running */
    struct curl_slist *header_list;
};

/* Returns nullptr, or why libcurl cannot be loaded. The other functions call it themselves. */
const char *transfer_load(void);

/* Calls <on_done> later, from the loop. */
void transfer_start(struct transfer *t);

/* Ends it without <on_done>, if it is running, and frees the body. */
void transfer_fini(struct transfer *t);

/* Waits for its end. */
void transfer_await(const struct transfer *t);

/* Whether libcurl can parse <text>, which may lack its scheme. */
bool transfer_is_url(const char *text);

#endif
