#include "cli/query/transfer.h"

#include "cli/base/loop.h"
#include "cli/base/report.h"
#include "cli/client/server_trust.h"
#include "lib/base/system_file.h"
#include "lib/nats/version.h"

#include <dlfcn.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <unistd.h>

constexpr long IDLE_CONNECTIONS_MAX =
    512; /* by default, the limit falls with the running requests */

struct libcurl libcurl;
static CURLM *multi;
static ev_timer multi_timer;

const char *transfer_load(void)
{
    static void *library;

    if (library != nullptr)
        return nullptr;
    library = dlopen("libcurl.so.4", RTLD_NOW);
#define LOAD(name)                                                                                 \
    if (library != nullptr &&                                                                      \
        (*(void **)&libcurl.name = dlsym(library, "curl_" #name)) == nullptr)                      \
        library = nullptr;
    TRANSFER_FUNCTIONS(LOAD)
    if (library == nullptr)
        return dlerror();
    libcurl.global_init(CURL_GLOBAL_DEFAULT);
    return nullptr;
}

static void need_library(void)
{
    const char *problem = transfer_load();

    if (problem != nullptr)
        _exit((int)report_failure(COMMAND_FAILED,
                                  "HTTP needs libcurl (Debian: package libcurl4): %s", problem));
}

/* --- libcurl on the loop ---------------------------------------------------------------------- */

static void release_handle(struct transfer *t)
{
    libcurl.multi_remove_handle(multi, t->curl);
    libcurl.easy_cleanup(t->curl);
    libcurl.slist_free_all(t->header_list);
    t->curl = nullptr;
    t->header_list = nullptr;
}

static void finish(CURL *curl, CURLcode code)
{
    curl_off_t retry_after_s = 0, connect_us = 0;
    long system_errno = 0, request_bytes = 0, connect_count = 0;
    struct transfer *t;

    libcurl.easy_getinfo(curl, CURLINFO_PRIVATE, &t);
    libcurl.easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &t->status);
    libcurl.easy_getinfo(curl, CURLINFO_RETRY_AFTER, &retry_after_s);
    libcurl.easy_getinfo(curl, CURLINFO_OS_ERRNO, &system_errno);
    libcurl.easy_getinfo(curl, CURLINFO_CONNECT_TIME_T, &connect_us);
    libcurl.easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &request_bytes);
    libcurl.easy_getinfo(curl, CURLINFO_NUM_CONNECTS, &connect_count);
    t->code = code;
    t->has_new_connection = connect_count > 0;
    t->system_errno = (int)system_errno;
    t->was_connected = connect_us > 0 || request_bytes > 0; /* a reused one has no connect time */
    if (retry_after_s > 0)
        t->retry_after_ms = retry_after_s < ARGS_DURATION_MS_MAX / 1000 ? retry_after_s * 1000
                                                                        : ARGS_DURATION_MS_MAX;
    release_handle(t);
    if (t->on_done != nullptr)
        t->on_done(t);
}

static void advance(curl_socket_t fd, int events)
{
    int count;

    libcurl.multi_socket_action(multi, fd, events, &count);
    for (const CURLMsg *done; (done = libcurl.multi_info_read(multi, &count)) != nullptr;)
        finish(done->easy_handle, done->data.result);
}

static void on_socket(struct ev_loop *, ev_io *watcher, int events)
{
    advance(watcher->fd, ((events & EV_READ) != 0 ? CURL_CSELECT_IN : 0) |
                             ((events & EV_WRITE) != 0 ? CURL_CSELECT_OUT : 0));
}

static void on_timeout(struct ev_loop *, ev_timer *, int)
{
    advance(CURL_SOCKET_TIMEOUT, 0);
}

static int watch_socket(CURL *, curl_socket_t fd, int what, void *, void *assigned)
{
    ev_io *watcher = assigned;

    if (watcher != nullptr)
        ev_io_stop(loop_get(), watcher);
    if (what == CURL_POLL_REMOVE) {
        free(watcher);
        return 0;
    }
    if (watcher == nullptr) {
        report_need_memory((watcher = malloc(sizeof *watcher)) != nullptr);
        libcurl.multi_assign(multi, fd, watcher);
    }
    ev_io_init(watcher, on_socket, fd,
               ((what & CURL_POLL_IN) != 0 ? EV_READ : 0) |
                   ((what & CURL_POLL_OUT) != 0 ? EV_WRITE : 0));
    ev_io_start(loop_get(), watcher);
    return 0;
}

static int set_timeout(CURLM *, long ms, void *)
{
    if (ms < 0)
        ev_timer_stop(loop_get(), &multi_timer);
    else
        loop_set_timer(&multi_timer, loop_after(ms));
    return 0;
}

static void open_multi(void)
{
    need_library();
    report_need_memory((multi = libcurl.multi_init()) != nullptr);
    ev_init(&multi_timer, on_timeout);
    libcurl.multi_setopt(multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
    libcurl.multi_setopt(multi, CURLMOPT_TIMERFUNCTION, set_timeout);
    libcurl.multi_setopt(multi, CURLMOPT_MAXCONNECTS, IDLE_CONNECTIONS_MAX);
    /* One dead HTTP/2 connection would hold up all requests. */
    libcurl.multi_setopt(multi, CURLMOPT_PIPELINING, (long)CURLPIPE_NOTHING);
}

/* --- requests --------------------------------------------------------------------------------- */

/* Returning anything but <size> ends the transfer with CURLE_WRITE_ERROR. */
static size_t append_body(char *data, size_t, size_t size, void *arg)
{
    struct transfer *t = arg;

    if (t->body.max == 0)
        return size;
    buffer_put(&t->body, bytes_of(data, size));
    libcurl.easy_getinfo(t->curl, CURLINFO_RESPONSE_CODE, &t->status);
    return !t->body.has_failed && (t->on_data == nullptr || t->on_data(t)) ? size : 0;
}

static CURLcode prepare_tls(CURL *, void *context, void *arg)
{
    const struct transfer *t = arg;

    server_trust_apply(context);
    if (t->trusts_system_cas) { /* a system without CA certificates is no error */
        SSL_CTX_load_verify_file(context, system_file_ca_certificates());
        if (system_file_ca_dirs() != nullptr)
            SSL_CTX_load_verify_dir(context, system_file_ca_dirs());
        ERR_clear_error();
    }
    return CURLE_OK;
}

/* nullptr keeps the default. */
static void set_text(const struct transfer *t, CURLoption option, const char *text)
{
    report_need_memory(text == nullptr ||
                       libcurl.easy_setopt(t->curl, option, text) != CURLE_OUT_OF_MEMORY);
}

static void set_number(const struct transfer *t, CURLoption option, int64_t number)
{
    libcurl.easy_setopt(t->curl, option, (long)number);
}

static void set_tls(struct transfer *t)
{
    set_text(t, CURLOPT_CAINFO, t->ca_file != nullptr ? t->ca_file : system_file_ca_certificates());
    set_text(t, CURLOPT_CAPATH, system_file_ca_dirs());
    if (t->ca_file != nullptr) /* libcurl has a directory by default, too */
        libcurl.easy_setopt(t->curl, CURLOPT_CAPATH, (const char *)nullptr);
    if (t->is_fresh || t->trusts_system_cas)
        set_number(t, CURLOPT_CA_CACHE_TIMEOUT, 0);
    set_text(t, CURLOPT_SSLCERT, t->cert_file);
    set_text(t, CURLOPT_SSLKEY, t->key_file);
    set_number(t, CURLOPT_SSL_VERIFYPEER, !t->skips_verify);
    set_number(t, CURLOPT_SSL_VERIFYHOST, t->skips_verify ? 0 : 2);
    libcurl.easy_setopt(t->curl, CURLOPT_SSL_CTX_FUNCTION, prepare_tls);
    libcurl.easy_setopt(t->curl, CURLOPT_SSL_CTX_DATA, t);
}

void transfer_start(struct transfer *t)
{
    if (multi == nullptr)
        open_multi();
    report_need_memory(t->url != nullptr && (t->curl = libcurl.easy_init()) != nullptr);
    set_text(t, CURLOPT_URL, t->url);
    set_text(t, CURLOPT_DEFAULT_PROTOCOL, "http");
    set_text(t, CURLOPT_PROTOCOLS_STR, "http,https");
    set_text(t, CURLOPT_USERAGENT, "natter/" NATTER_RELEASE);
    set_text(t, CURLOPT_PROXY, t->uses_proxy ? nullptr : "");
    set_text(t, CURLOPT_USERNAME, t->user);
    set_text(t, CURLOPT_PASSWORD, t->password);
    set_text(t, CURLOPT_XOAUTH2_BEARER, t->token);
    if (t->token != nullptr)
        set_number(t, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    for (const char *const *line = t->headers; line != nullptr && *line != nullptr; line++)
        report_need_memory((t->header_list = libcurl.slist_append(t->header_list, *line)) !=
                           nullptr);
    libcurl.easy_setopt(t->curl, CURLOPT_HTTPHEADER, t->header_list);
    if (t->post.data != nullptr) {
        libcurl.easy_setopt(t->curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)t->post.len);
        set_text(t, CURLOPT_POSTFIELDS, t->post.data);
    }
    set_tls(t);
    set_number(t, CURLOPT_TIMEOUT_MS, t->timeout_ms);
    set_number(t, CURLOPT_CONNECTTIMEOUT_MS, t->connect_timeout_ms);
    set_number(t, CURLOPT_PATH_AS_IS, t->keeps_dots);
    set_number(t, CURLOPT_FOLLOWLOCATION, t->follows_redirects);
    set_number(t, CURLOPT_MAXREDIRS, 10);
    set_number(t, CURLOPT_CONNECT_ONLY, t->only_connects);
    set_number(t, CURLOPT_FORBID_REUSE, t->closes);
    set_number(t, CURLOPT_FRESH_CONNECT, t->is_fresh);
    if (t->is_fresh)
        set_number(t, CURLOPT_DNS_CACHE_TIMEOUT, 0);
    set_number(t, CURLOPT_NOSIGNAL, 1);
    set_number(t, CURLOPT_QUICK_EXIT, 1); /* do not wait for DNS after a timeout */
    libcurl.easy_setopt(t->curl, CURLOPT_WRITEFUNCTION, append_body);
    libcurl.easy_setopt(t->curl, CURLOPT_WRITEDATA, t);
    libcurl.easy_setopt(t->curl, CURLOPT_PRIVATE, t);
    report_need_memory(libcurl.multi_add_handle(multi, t->curl) == CURLM_OK);
}

void transfer_fini(struct transfer *t)
{
    if (t->curl != nullptr)
        release_handle(t);
    buffer_fini(&t->body);
}

void transfer_await(const struct transfer *t)
{
    while (t->curl != nullptr)
        loop_run(LOOP_NEVER);
}

bool transfer_is_url(const char *text)
{
    CURLU *url;
    bool is_valid;

    need_library();
    url = libcurl.url();
    is_valid = url != nullptr &&
               libcurl.url_set(url, CURLUPART_URL, text, CURLU_GUESS_SCHEME) == CURLUE_OK;
    libcurl.url_cleanup(url);
    return is_valid;
}
