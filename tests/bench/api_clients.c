#include "tests/bench/api_clients.h"

#include <curl/curl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cli/load/fail.h"
#include "lib/base/clock.h"

#define TIMEOUT_MS 10000L
#define GUESSES_AT_ONCE 50

/* Prepares a request from the address <from>. HEAD takes the daemon as long as GET. */
static CURL *request_new(unsigned port, const char *from)
{
    CURL *request = curl_easy_init();
    char url[64];

    snprintf(url, sizeof url, "http://127.0.0.1:%u/nodes", port);
    if (request == NULL || curl_easy_setopt(request, CURLOPT_URL, url) != CURLE_OK ||
        curl_easy_setopt(request, CURLOPT_INTERFACE, from) != CURLE_OK ||
        curl_easy_setopt(request, CURLOPT_PROXY, "") != CURLE_OK ||
        curl_easy_setopt(request, CURLOPT_NOBODY, 1L) != CURLE_OK ||
        curl_easy_setopt(request, CURLOPT_NOSIGNAL, 1L) != CURLE_OK ||
        curl_easy_setopt(request, CURLOPT_TIMEOUT_MS, TIMEOUT_MS) != CURLE_OK)
        fail("libcurl: out of memory");
    return request;
}

static void set_login(CURL *request, const char *user, const char *password)
{
    if (curl_easy_setopt(request, CURLOPT_USERNAME, user) != CURLE_OK ||
        curl_easy_setopt(request, CURLOPT_PASSWORD, password) != CURLE_OK)
        fail("libcurl: out of memory");
}

static long status_of(CURL *request)
{
    long status = 0;

    curl_easy_getinfo(request, CURLINFO_RESPONSE_CODE, &status);
    return status;
}

/* --- guesses --- */

static void guess_next(CURLM *requests, CURL *request)
{
    static unsigned count;
    char user[16];
    char password[16];

    count++;
    snprintf(user, sizeof user, "user%u", count);
    snprintf(password, sizeof password, "%u", count);
    set_login(request, count % 2 == 0 ? "admin" : user, password);
    curl_multi_add_handle(requests, request);
}

void api_guess_passwords(unsigned port, _Atomic uint64_t *checked)
{
    CURLM *requests;
    const CURLMsg *end;
    int count;

    curl_global_init(CURL_GLOBAL_DEFAULT);
    requests = curl_multi_init();
    if (requests == NULL)
        fail("libcurl: out of memory");
    for (unsigned i = 0; i < GUESSES_AT_ONCE; i++)
        guess_next(requests, request_new(port, "127.0.0.1"));
    for (;;) {
        curl_multi_perform(requests, &count);
        while ((end = curl_multi_info_read(requests, &count)) != NULL) {
            CURL *request = end->easy_handle;

            if (status_of(request) == 401)
                atomic_fetch_add(checked, 1);
            curl_multi_remove_handle(requests, request);
            guess_next(requests, request);
        }
        curl_multi_poll(requests, NULL, 0, 1000, NULL);
    }
}

/* --- a client that knows its password --- */

struct api_client {
    pthread_t thread;
    CURL *request;
    _Atomic bool is_over;
    struct histogram latency;
};

static void wait_until(uint64_t ns)
{
    const struct timespec time = {.tv_sec = (time_t)(ns / CLOCK_NS_PER_SEC),
                                  .tv_nsec = (long)(ns % CLOCK_NS_PER_SEC)};

    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL);
}

static void *send_requests(void *arg)
{
    struct api_client *client = arg;
    uint64_t due_ns = clock_now_ns();

    for (; !atomic_load(&client->is_over); due_ns += CLOCK_NS_PER_SEC / API_RATE) {
        CURLcode code;

        wait_until(due_ns);
        code = curl_easy_perform(client->request);
        if (code != CURLE_OK || status_of(client->request) != 200)
            fail("the lookup daemon refused a user at another address: %s, status %ld",
                 curl_easy_strerror(code), status_of(client->request));
        histogram_add(&client->latency, clock_now_ns() - due_ns);
    }
    return NULL;
}

struct api_client *api_client_start(unsigned port)
{
    struct api_client *client = must_alloc(1, sizeof *client);

    client->request = request_new(port, "127.0.0.2");
    set_login(client->request, "admin", "sesame");
    if (pthread_create(&client->thread, NULL, send_requests, client) != 0)
        fail("cannot start a thread");
    return client;
}

void api_client_stop(struct api_client *client, struct histogram *latency)
{
    atomic_store(&client->is_over, true);
    pthread_join(client->thread, NULL);
    *latency = client->latency;
    curl_easy_cleanup(client->request);
    free(client);
}
