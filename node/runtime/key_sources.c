#include "node/runtime/key_sources.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/net/http/get.h"
#include "node/auth/auth.h"
#include "node/auth/token_keys.h"
#include "node/auth/tokens.h"
#include "node/broker/login/login.h"
#include "node/runtime/loop/worker.h"

#include <stdio.h>
#include <stdlib.h>

#define FETCH_SECONDS 5
#define CHECK_SECONDS 0.1 /* interval of the checks whether a fetch is due */

/* The time from the beginning of one fetch to the next: if no key has verified a token, if the last fetch has
 * failed, and otherwise. Anybody can send such a token, so even that case has a pause. */
#define WANTED_NS (2 * CLOCK_NS_PER_SEC)
#define RETRY_NS (10 * CLOCK_NS_PER_SEC)
#define REFRESH_NS (300 * CLOCK_NS_PER_SEC)

struct key_source {
    struct key_source *next;
    struct key_sources *sources;
    struct token_keys *keys;
    bool is_failing;
    char error[192]; /* of the last failure */
    /* for a URL */
    struct tls_context *tls;
    struct net_error tls_error; /* why an https URL has no <tls>; or empty */
    struct http_get *get;       /* NULL between fetches */
    uint64_t begun_ns;          /* 0: never */
    ev_timer look;
    /* The node's own bearer token for the request. It is read for each fetch, because Kubernetes replaces it. */
    char token[JWT_BYTES_MAX];
};

/* The client gets no error, because libraries stop reconnecting after authorization errors. */
static void close_users_without_key(void *, struct shard *shard)
{
    for (struct peer *p = shard->peers; p != nullptr; p = p->next) {
        const struct login *login = login_of(p);

        if (login == nullptr || peer_is_closing(p) || !tokens_has_lost_key(login->user))
            continue;
        log_ratelimited(LOG_INFO, "client.key_removed", "cid=%llu ip=%s account=\"%s\" user=\"%s\"",
                        (unsigned long long)p->cid, p->ip, login->user->account, login->user->name);
        peer_close(p, STATUS_ACCOUNT_CHANGED);
    }
}

static void apply_lost_keys(const struct key_source *source)
{
    if (source->keys->may_have_lost_keys)
        worker_call_all(&source->sources->home->shard, close_users_without_key, nullptr);
    source->keys->may_have_lost_keys = false;
}

/* <has_changed>: the source has other keys than before. */
static void note_result(struct key_source *source, const char *error, bool has_changed)
{
    const struct token_keys *keys = source->keys;
    const char *name = keys->url != NULL ? keys->url : keys->file;
    int len = (int)strcspn(name, "?"); /* a query may contain a secret */
    bool is_first_success = source->is_failing || keys->fetched_ns == 0;

    if (error != NULL) {
        snprintf(source->error, sizeof source->error, "%s", error);
        log_event(source->is_failing ? LOG_DEBUG : LOG_ERROR, "token_keys.failed",
                  "from=\"%.*s\" reason=\"%s\" kept=%zu", len, name, error,
                  jwt_keys_count(keys->current));
    } else {
        log_event(is_first_success ? LOG_INFO : LOG_DEBUG, "token_keys.loaded",
                  "from=\"%.*s\" keys=%zu", len, name, jwt_keys_count(keys->current));
    }
    for (size_t at = 0; error == nullptr && (is_first_success || has_changed);) {
        const char *reason = jwt_keys_next_skipped(keys->current, &at);

        if (reason == nullptr)
            break;
        log_event(LOG_INFO, "token_keys.skipped", "from=\"%.*s\" reason=\"%s\"", len, name, reason);
    }
    source->is_failing = error != NULL;
    source->sources->failures += error != NULL;
}

static void on_fetched(void *arg, unsigned, struct bytes body, const char *error)
{
    struct key_source *source = arg;
    struct jwt_keys *fresh =
        error == nullptr ? jwt_keys_parse(JWT_KEYS_JWKS, body, &error) : nullptr;
    bool has_changed = strcmp(jwt_keys_json(fresh), jwt_keys_json(source->keys->current)) != 0;

    token_keys_replace(source->keys, fresh, clock_wall_ns());
    apply_lost_keys(source);
    note_result(source, error, has_changed);
    source->get = NULL;
    source->keys->has_fetch_failed = error != NULL;
    source->keys->fetched_ns = source->begun_ns;
}

static void fetch_if_due(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct key_source *source = timer->data;
    uint64_t pause_ns = source->keys->is_wanted ? WANTED_NS
                        : source->is_failing    ? RETRY_NS
                                                : REFRESH_NS;
    uint64_t now_ns = clock_now_ns();
    struct key_sources *sources = source->sources;
    const char *error = source->tls_error.text;

    (void)events;
    if (source->get != NULL || (source->begun_ns != 0 && now_ns < source->begun_ns + pause_ns))
        return;
    source->begun_ns = now_ns;
    source->keys->is_wanted = false;
    if (sources->resolver == NULL)
        sources->resolver = resolver_new(loop);
    if (sources->resolver != NULL && error[0] == '\0') {
        struct bytes token = token_keys_read_own_token(source->keys, source->token);

        source->get =
            http_get_start(&(struct http_get_request){.loop = loop,
                                                      .resolver = sources->resolver,
                                                      .url = source->keys->url,
                                                      .tls = source->tls,
                                                      .token = token,
                                                      .body_bytes_max = JWT_KEYS_BYTES_MAX,
                                                      .seconds = FETCH_SECONDS,
                                                      .done = on_fetched,
                                                      .arg = source});
    }
    if (source->get == NULL)
        on_fetched(source, 0, bytes_of("", 0), error[0] != '\0' ? error : "out of memory");
}

static void start_fetching(struct key_source *source)
{
    struct token_keys *keys = source->keys;
    struct tls_settings settings = {.ca_file = (char *)keys->ca_file,
                                    .timeout_ns = FETCH_SECONDS * CLOCK_NS_PER_SEC};

    if (strncmp(keys->url, "https:", 6) == 0)
        source->tls = tls_context_new(TLS_CLIENT, &settings, &source->tls_error);
    if (source->tls != NULL)
        source->tls_error.text[0] = '\0';
    ev_timer_init(&source->look, fetch_if_due, 0, CHECK_SECONDS);
    source->look.data = source;
    ev_timer_start(source->sources->loop, &source->look);
}

/* Nobody will fetch these keys, so logins must not wait for them. */
static void end_waiting(struct token_keys *keys)
{
    keys->has_fetch_failed = true;
    keys->fetched_ns = UINT64_MAX;
}

static void free_sources(struct key_source *source)
{
    for (struct key_source *next; source != NULL; source = next) {
        next = source->next;
        ev_timer_stop(source->sources->loop, &source->look);
        http_get_cancel(source->get);
        tls_context_unref(source->tls);
        free(source);
    }
}

/* Passes the keys of the configuration <before> on to the new entries with the same issuer, or the same URL and CA.
 * Otherwise a reload during an outage of the identity provider, or with a wrong URL, would lock everybody out. */
static void keep_keys_of_issuers(const struct auth *auth, const struct auth *before)
{
    for (const struct token_issuer *now = auth->issuers; now != NULL; now = now->next) {
        for (const struct token_issuer *old = before->issuers; old != NULL; old = old->next) {
            if (now->keys->url != NULL && now->keys->current == NULL && tokens_are_slow(old) &&
                (tokens_is_same_issuer(now, old) ||
                 (text_equal(old->keys->url, now->keys->url) &&
                  text_equal(old->keys->ca_file, now->keys->ca_file))))
                token_keys_replace(now->keys, jwt_keys_take(&old->keys->current), clock_wall_ns());
        }
    }
}

static void on_files_changed(void *arg)
{
    struct key_sources *sources = arg;

    key_sources_load(sources, sources->home, sources->auth);
}

void key_sources_load(struct key_sources *sources, struct worker *home, const struct auth *auth)
{
    struct ev_loop *loop = home->loop;
    struct token_keys *first = auth == NULL ? NULL : auth->token_keys;
    struct key_source *before = sources->first;

    if (sources->loop == NULL)
        file_watch_begin(&sources->watch, loop, FILE_WATCH_SECONDS, on_files_changed, sources);
    for (struct key_source *old = before; old != NULL && auth != sources->auth; old = old->next)
        end_waiting(old->keys);
    if (auth != NULL && sources->auth != NULL)
        keep_keys_of_issuers(auth, sources->auth);
    sources->home = home;
    sources->loop = loop;
    sources->auth = auth;
    sources->first = NULL;
    file_watch_clear(&sources->watch);
    for (struct token_keys *keys = first; keys != NULL; keys = keys->next)
        file_watch_add(&sources->watch, keys->url != NULL ? keys->ca_file : keys->file);
    file_watch_start(&sources->watch);
    for (struct token_keys *keys = first; keys != NULL; keys = keys->next) {
        struct key_source *source = malloc(sizeof *source);
        struct key_source failed = {.sources = sources, .keys = keys};

        if (source == NULL) {
            note_result(&failed, "out of memory: reload the node", false);
            end_waiting(keys);
            continue;
        }
        *source = (struct key_source){.next = sources->first, .sources = sources, .keys = keys};
        sources->first = source;
        if (keys->url != NULL)
            start_fetching(source);
        else
            note_result(source, token_keys_load(keys, clock_wall_ns()), true);
        if (before != nullptr) /* at the start, the workers do not run yet */
            apply_lost_keys(source);
    }
    free_sources(before);
}

void key_sources_stop(struct key_sources *sources)
{
    free_sources(sources->first);
    file_watch_end(&sources->watch);
    resolver_free(sources->resolver);
    *sources = (struct key_sources){0};
}

uint64_t key_sources_count_failing(const struct key_sources *sources)
{
    uint64_t count = 0;

    for (const struct key_source *source = sources->first; source != NULL; source = source->next)
        count += source->is_failing;
    return count;
}

const char *key_sources_find_problem(struct key_sources *sources, bool has_keys)
{
    for (const struct key_source *source = sources->first; source != NULL; source = source->next) {
        const struct token_issuer *entry = sources->auth->issuers;

        if (!source->is_failing || (source->keys->current != NULL) != has_keys)
            continue;
        while (entry != NULL && entry->keys != source->keys)
            entry = entry->next;
        snprintf(
            sources->problems[has_keys], sizeof sources->problems[0],
            "The node %s keys for tokens of the issuer '%.100s' (%s). %s Check the issuer's %s.",
            has_keys ? "cannot renew the" : "has no",
            entry != NULL && entry->issuer != NULL ? entry->issuer : "*", source->error,
            has_keys ? "It uses the old ones." : "These tokens are rejected.",
            source->keys->token_file != NULL ? "API server"
            : source->keys->url != NULL      ? "jwks_url"
                                             : "file");
        return sources->problems[has_keys];
    }
    return NULL;
}
