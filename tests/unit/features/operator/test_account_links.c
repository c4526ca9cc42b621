/* Imports between the accounts of an operator, while their tokens change. The test plays the resolver. */
#include "node/features/operator/account_links.h"

#include "node/features/operator/operator_state.h"
#include "node/features/operator/resolver/resolver.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/support/out_of_memory.h"
#include "tests/unit/support/signed_token.h"

#include <criterion/criterion.h>

#define SHARDS 3
#define QUEUE_MAX 4096
#define EXPORTS_ALL "'exports':[{'type':'stream','subject':'>'},{'type':'service','subject':'>'}]"

static struct resolver_listener listener;
static struct account_claims *stored[64];
static size_t stored_count;
static char fetches[QUEUE_MAX][NKEY_TEXT_LEN + 1];
static size_t fetch_count;
static char silent_key[NKEY_TEXT_LEN + 1]; /* its fetches get no answer */
static unsigned visits;
static struct {
    struct task *task;
    unsigned to;
} tasks[QUEUE_MAX];
static unsigned tasks_sent, tasks_done;

/* --- the runtime and the resolver ------------------------------------------------------------- */

__typeof__(resolver_open) __wrap_resolver_open;
__typeof__(resolver_close) __wrap_resolver_close;
__typeof__(resolver_fetch) __wrap_resolver_fetch;

struct account_resolver *__wrap_resolver_open(struct shard *home, const struct resolver_listener *l)
{
    (void)home;
    listener = *l;
    return (struct account_resolver *)&listener;
}

void __wrap_resolver_close(struct account_resolver *resolver)
{
    (void)resolver;
}

bool __wrap_resolver_fetch(struct account_resolver *resolver, const char *key, uint64_t network)
{
    (void)resolver, (void)network;
    if (strcmp(key, silent_key) != 0)
        snprintf(fetches[fetch_count++], sizeof fetches[0], "%s", key);
    return true;
}

static void queue_task(struct shard *from, struct task *task, unsigned to)
{
    (void)from;
    tasks[tasks_sent % QUEUE_MAX].task = task;
    tasks[tasks_sent++ % QUEUE_MAX].to = to;
}

static void visit_shards(struct shard *home, void (*visit)(void *context, struct shard *shard),
                         void *context)
{
    (void)home;
    visits++;
    for (unsigned i = 0; i < SHARDS; i++)
        visit(context, fixture.shards[i]);
}

static size_t place_of(const char *key)
{
    size_t i = 0;

    while (i < stored_count && (stored[i] == NULL || strcmp(stored[i]->key, key) != 0))
        i++;
    return i;
}

/* Runs all tasks before it answers the next fetch, so exporters arrive one by one. */
static void settle(void)
{
    while (tasks_done < tasks_sent || fetch_count > 0) {
        unsigned at = tasks_done % QUEUE_MAX;
        char key[sizeof fetches[0]];

        if (tasks_done == tasks_sent) {
            memcpy(key, fetches[--fetch_count], sizeof key);
            listener.fetched(listener.arg, key, stored[place_of(key)], STATUS_NOT_AUTHORIZED,
                             "unknown");
            continue;
        }
        tasks_done++;
        tasks[at].task->done(tasks[at].task, fixture.shards[tasks[at].to]);
    }
    fixture_carry();
}

static void wait_for(double seconds)
{
    settle();
    pass(seconds);
    settle();
}

static void start_with(const char *options)
{
    fixture_open(SHARDS);
    configure(text_of("trusted_keys: %s\nresolver: MEMORY\n%s", test_key("O"), options));
    fixture.options.ping_interval_ns = 3600 * (int64_t)CLOCK_NS_PER_SEC;
    for (unsigned i = 0; i < SHARDS; i++)
        fixture.shards[i]->callbacks.post = queue_task;
    fixture.shards[SHARD_HOME]->callbacks.visit_all = visit_shards;
    for (unsigned i = 0; i < SHARDS; i++)
        fixture.shards[i]->free_peer = fixture_part;
    cr_assert(loaded_accounts_open(fixture.shards[SHARD_HOME]));
}

static void start(void)
{
    start_with("");
}

static void finish(void)
{
    settle();
    fixture_close();
    while (stored_count > 0)
        account_claims_unref(stored[--stored_count]);
}

TestSuite(account_links, .init = start, .fini = finish);

/* --- accounts and clients --------------------------------------------------------------------- */

static struct account_claims *store(const char *name, const char *outer, const char *inner)
{
    const char *limits = strstr(inner, "limits") != NULL ? "" : test_json(UNLIMITED_ACCOUNT ",");
    const char *token = signed_token_with("O", name, "account", outer, "%s%s", limits, inner);
    size_t place = place_of(test_key(name));
    const char *error;

    account_claims_unref(stored[place]);
    stored[place] = account_claims_read(bytes_of_str(token), &error);
    cr_assert_not_null(stored[place], "%s", error);
    stored_count += place == stored_count;
    return stored[place];
}

static void push_with(const char *name, const char *outer, const char *inner)
{
    listener.changed(listener.arg, store(name, outer, inner));
    settle();
}

/* The account exports everything. */
static void push(const char *name, const char *imports)
{
    push_with(name, "", test_json(EXPORTS_ALL ",'imports':[%s]", imports));
}

static const char *import(const char *type, const char *name, const char *subject,
                          const char *local)
{
    return test_json("{'type':'%s','account':'%s','subject':'%s','local_subject':'%s'}", type,
                     test_key(name), subject, local);
}

static const char *both(const char *name, const char *subject)
{
    return test_json(
        "%s,%s", import("stream", name, subject, subject),
        import("service", name, text_of("ask.%s", subject), text_of("ask.%s", subject)));
}

static struct client *begin_login(unsigned shard, const char *name)
{
    struct client *c = join_saying(
        shard, test_json("{'verbose':false,'headers':true,'no_responders':true,'jwt':'%s'}",
                         signed_token(name, "U", "user", "'bearer_token':true," UNLIMITED_USER)));

    settle();
    return c;
}

static struct client *log_in(unsigned shard, const char *name, const char *first_words)
{
    struct client *c = begin_login(shard, name);

    wait_for(0.002);
    cr_assert(c->login.is_admitted, "%s", heard(c));
    say(c, first_words);
    heard(c);
    return c;
}

static size_t arrivals(struct client *from, const char *subject, struct client *to)
{
    sayf(from, "PUB %s 0\r\n\r\n", subject);
    return count_of(heard(to), "MSG ");
}

static bool exists(const char *name)
{
    return accounts_find(&fixture.broker.accounts, bytes_of_str(test_key(name))) != NULL;
}

/* --- loading ---------------------------------------------------------------------------------- */

Test(account_links, the_first_request_of_an_account_passes_a_whole_chain)
{
    struct client *service, *web;

    push("Ashop", "");
    push("Amiddle", both("Ashop", "a"));
    push("Aweb", both("Amiddle", "a"));
    service = log_in(1, "Ashop", "SUB ask.a 1\r\n");
    web = begin_login(2, "Aweb");
    say(web, "PUB ask.a 0\r\n\r\n");
    wait_for(0.002);
    say(web, "PING\r\n");
    cr_expect_eq(count_of(heard(service), "MSG ask.a"), 1);
}

Test(account_links, a_login_waits_only_briefly_for_an_exporter_and_gets_its_streams_later)
{
    struct client *web;

    snprintf(silent_key, sizeof silent_key, "%s", test_key("Ashop"));
    push("Aweb", both("Ashop", "a"));
    web = begin_login(1, "Aweb");
    wait_for(0.2);
    cr_expect(!web->login.is_admitted);
    wait_for(0.4);
    cr_assert(web->login.is_admitted);
    say(web, "SUB a 1\r\n");
    listener.fetched(listener.arg, silent_key, store("Ashop", "", EXPORTS_ALL), STATUS_OK, NULL);
    cr_expect_eq(arrivals(log_in(2, "Ashop", ""), "a", web), 1);
}

Test(account_links, an_unknown_exporter_is_fetched_again)
{
    push("Aweb", both("Ashop", "a"));
    log_in(1, "Aweb", "");
    store("Ashop", "", EXPORTS_ALL);
    cr_expect(!exists("Ashop"));
    wait_for(3);
    cr_expect(exists("Ashop"));
}

Test(account_links, a_node_at_its_limit_refuses_new_accounts_and_serves_the_others)
{
    push("Ashop", "");
    push("Aweb", "");
    leave(log_in(1, "Ashop", ""));
    fixture.broker.accounts.count_max = fixture.broker.accounts.count;
    cr_expect_eq(count_of(heard(begin_login(2, "Aweb")), "-ERR 'maximum connections exceeded'"), 1);
    cr_expect(!exists("Aweb"));
    log_in(1, "Ashop", "");
}

/* --- changes ---------------------------------------------------------------------------------- */

Test(account_links, subscriptions_follow_a_change_at_the_far_end_of_a_chain)
{
    struct client *shop, *web;

    push("Anear", import("stream", "Afar", "b", "c"));
    push("Afar", import("stream", "Ashop", "a", "b"));
    push("Aweb", import("stream", "Anear", "c", "d"));
    web = log_in(1, "Aweb", "SUB d 1\r\n");
    push("Ashop", "");
    shop = log_in(2, "Ashop", "");
    say(shop, "PUB a 2\r\nhi\r\n");
    cr_expect_str_eq(heard(web), "MSG d 1 2\r\nhi\r\n");
    push_with("Ashop", "", "'exports':[]");
    cr_expect_eq(arrivals(shop, "a", web), 0);
    push("Ashop", "");
    cr_expect_eq(arrivals(shop, "a", web), 1);
    push("Afar", import("stream", "Ashop", "z", "b"));
    cr_expect_eq(arrivals(shop, "a", web), 0);
    cr_expect_eq(arrivals(shop, "z", web), 1);
}

Test(account_links, imports_end_when_an_account_in_their_chain_is_deleted_or_expires)
{
    struct client *shop, *web;

    push("Ashop", "");
    push("Amiddle", both("Ashop", "a"));
    push("Aweb", both("Amiddle", "a"));
    web = log_in(1, "Aweb", "SUB a 1\r\n");
    shop = log_in(2, "Ashop", "SUB ask.a 1\r\n");
    listener.removed(listener.arg, test_key("Amiddle"), true);
    settle();
    cr_expect_eq(arrivals(shop, "a", web) + arrivals(web, "ask.a", shop), 0);
    push_with(
        "Amiddle",
        test_json("'exp':%llu",
                  (unsigned long long)(broker_wall_ns(fixture.shards[0]) / CLOCK_NS_PER_SEC) + 5),
        test_json(EXPORTS_ALL ",'imports':[%s]", both("Ashop", "a")));
    cr_expect_eq(arrivals(shop, "a", web) + arrivals(web, "ask.a", shop), 2);
    wait_for(7);
    cr_expect_eq(arrivals(shop, "a", web) + arrivals(web, "ask.a", shop), 0);
}

Test(account_links, an_activation_starts_and_ends_at_its_times)
{
    unsigned long long now_s = broker_wall_ns(fixture.shards[0]) / CLOCK_NS_PER_SEC;
    const char *token = signed_token_with(
        "Ashop", "Aweb", "activation", test_json("'nbf':%llu,'exp':%llu", now_s + 5, now_s + 200),
        "'kind':'stream','subject':'a'");
    struct client *shop, *web;

    push("Aweb", test_json("{'type':'stream','subject':'a','account':'%s','token':'%s'}",
                           test_key("Ashop"), token));
    push_with("Ashop", "", "'exports':[{'type':'stream','subject':'a','token_req':true}]");
    web = log_in(1, "Aweb", "SUB a 1\r\n");
    shop = log_in(2, "Ashop", "");
    for (unsigned long long second = now_s; second < now_s + 205;) {
        cr_assert_eq(arrivals(shop, "a", web), second >= now_s + 5 && second <= now_s + 200, "%llu",
                     second - now_s);
        wait_for(1);
        second = broker_wall_ns(fixture.shards[0]) / CLOCK_NS_PER_SEC;
    }
}

static const struct imports *imports_of(const struct client *c)
{
    return c->account->imports;
}

Test(account_links, a_change_touches_only_the_importers_of_changed_exports)
{
    struct client *web, *other;
    const struct imports *of_web, *of_other;

    push("Ashop", "");
    push("Abank", "");
    push("Aweb", both("Ashop", "a"));
    push("Aother", both("Abank", "a"));
    web = log_in(1, "Aweb", "");
    other = log_in(2, "Aother", "");
    of_web = imports_of(web);
    of_other = imports_of(other);
    push_with("Ashop", "", EXPORTS_ALL ",'revocations':{'*':5}");
    cr_expect_eq(imports_of(web), of_web);
    push_with("Ashop", "", "'exports':[]");
    cr_expect_null(imports_of(web));
    cr_expect_eq(imports_of(other), of_other);
    visits = 0;
    wait_for(300);
    cr_expect_eq(visits, 0);
}

/* --- cycles and limits ------------------------------------------------------------------------ */

Test(account_links, an_import_ends_when_the_limits_of_the_exporter_forbid_its_export)
{
    struct client *shop, *web;

    push("Ashop", "");
    push("Aweb", both("Ashop", "a"));
    shop = log_in(0, "Ashop", "");
    web = log_in(1, "Aweb", "SUB a 1\r\n");
    cr_assert_eq(arrivals(shop, "a", web), 1);
    push_with("Ashop", "",
              test_json(EXPORTS_ALL
                        ",'limits':{'exports':0,'conn':-1,'subs':-1,'payload':-1,'data':-1}"));
    wait_for(1);
    cr_expect_eq(arrivals(shop, "a", web), 0);
    cr_expect_str_empty(heard(shop));
}

Test(account_links, a_flawed_importer_no_longer_counts_when_it_is_deleted)
{
    const struct loaded_accounts *all = loaded_accounts_of(fixture.shards[SHARD_HOME]);

    push("Ashop", "");
    push_with("Aweb", "", test_json("'signing_keys':['none'],'imports':[%s]", both("Ashop", "a")));
    leave(log_in(1, "Aweb", ""));
    cr_assert_eq(all->flawed_count, 1);
    listener.removed(listener.arg, test_key("Aweb"), true);
    cr_expect_eq(all->flawed_count, 0);
}

Test(account_links, a_cycle_delivers_each_message_once)
{
    struct client *a, *b;

    push("Aa", both("Ab", "x"));
    push("Ab", both("Aa", "x"));
    a = log_in(1, "Aa", "SUB > 1\r\n");
    b = log_in(2, "Ab", "SUB > 1\r\n");
    cr_expect_eq(arrivals(a, "x", b), 1);
    cr_expect_eq(count_of(heard(a), "MSG "), 1);
    cr_expect_eq(arrivals(b, "ask.x", a), 1);
    cr_expect_eq(count_of(heard(b), "MSG "), 1);
}

/* Each of eight accounts imports from all, which gives thousands of chains. */
static void push_web_of_accounts(void)
{
    for (int i = 0; i < 8; i++) {
        const char *imports = both("Aevil0", "x");

        for (int j = 1; j < 8; j++)
            imports = test_json("%s,%s", imports, both(text_of("Aevil%d", j), "x"));
        push(text_of("Aevil%d", i), imports);
    }
}

Test(account_links, an_exporter_with_endless_chains_takes_nothing_from_other_imports)
{
    struct client *evil, *shop, *web;

    push_web_of_accounts();
    push("Ashop", "");
    push("Amiddle", both("Ashop", "x"));
    push("Aweb", test_json("%s,%s", both("Aevil0", "x"), both("Amiddle", "x")));
    shop = log_in(2, "Ashop", "SUB ask.x 1\r\n");
    evil = log_in(0, "Aevil1", "SUB ask.x 1\r\n");
    web = log_in(1, "Aweb", "SUB x 1\r\n");
    cr_expect_leq(table_count(&web->stream_imports), IMPORT_CHAINS_MAX + IMPORT_CHAINS_MIN);
    cr_expect_eq(arrivals(shop, "x", web), 1);
    cr_expect_eq(arrivals(web, "ask.x", shop), 1);
    cr_expect_leq(count_of(heard(evil), "MSG "), IMPORT_CHAINS_MAX / 4);
    cr_expect_gt(fixture.broker.losses.by_reason[LOSS_IMPORT_FAILED], 0);
}

/* --- rules, and lack of memory ---------------------------------------------------------------- */

static void start_with_rules(void)
{
    start_with("last_value: { subject: a, history: 5 }\n"
               "work_queues: { subject: j, group: w, max_wait: 9m }");
}

TestSuite(account_rules, .init = start_with_rules, .fini = finish);

/* Other shards read these rules while an update overwrites the account's options. */
Test(account_rules, history_rules_are_those_of_the_configuration)
{
    const struct auth_account *global =
        auth_find_account(fixture.options.auth, AUTH_GLOBAL_ACCOUNT);

    push("A", "");
    cr_expect_eq(log_in(1, "A", "")->account->history_rules, &global->last_value);
}

/* Returns the number of values and jobs that a new client gets. */
static size_t count_kept(const char *name)
{
    struct client *c = log_in(2, name, "");
    size_t count;

    say(c, "SUB a 1\r\nSUB j w 2\r\n");
    wait_for(0.1);
    count = count_of(heard(c), "MSG ");
    leave(c);
    return count;
}

Test(account_rules, an_account_without_clients_keeps_its_values_and_jobs)
{
    push("Ashop", "");
    leave(log_in(1, "Ashop", "PUB a 1\r\n1\r\nPUB j 1\r\n1\r\n"));
    wait_for(60);
    cr_expect_eq(count_kept("Ashop"), 2);
}

Test(account_rules, a_deleted_account_loses_its_values_and_jobs)
{
    for (int round = 0; round < 2; round++) {
        push("Ashop", "");
        cr_expect_eq(count_kept("Ashop"), 0);
        leave(log_in(1, "Ashop", "PUB a 1\r\n1\r\nPUB j 1\r\n1\r\n"));
        listener.removed(listener.arg, test_key("Ashop"), true);
        wait_for(0.1);
    }
}

Test(account_rules, an_expired_account_keeps_its_values_for_its_next_token)
{
    push_with(
        "Ashop",
        test_json("'exp':%llu",
                  (unsigned long long)(broker_wall_ns(fixture.shards[0]) / CLOCK_NS_PER_SEC) + 5),
        EXPORTS_ALL);
    leave(log_in(1, "Ashop", "PUB a 1\r\n1\r\n"));
    wait_for(7);
    push("Ashop", "");
    cr_expect_eq(count_kept("Ashop"), 1);
}

Test(account_links, lack_of_memory_during_a_change_leaves_no_link_behind)
{
    bool has_failed = true;

    push("Ashop", "");
    push("Abank", "");
    push("Aweb", "");
    log_in(1, "Aweb", "");
    for (uint32_t nth = 1; has_failed; nth++) {
        struct account_claims *claims;

        push("Aweb", both("Ashop", "a"));
        claims = store("Aweb", "",
                       test_json("'imports':[%s,%s]", both("Abank", "b"), both("Ashop", "a")));
        out_of_memory_begin(nth, false);
        listener.changed(listener.arg, claims);
        has_failed = out_of_memory_end();
        settle();
    }
    push("Aweb", "");
    for (size_t i = 0; i < stored_count; i++) {
        const struct loaded_account *entry =
            loaded_accounts_find(loaded_accounts_of(fixture.shards[SHARD_HOME]), stored[i]->key);

        cr_expect(entry == NULL || (entry->links == NULL && entry->refs == 0));
    }
}

/* --- many importers --------------------------------------------------------------------------- */

enum { IMPORTERS = 40, SERVICES = 16 };

/* Every other one also imports the stream "a". */
static void add_importers(struct client *clients[IMPORTERS], const char *exporter)
{
    const char *services = import("service", exporter, "ask", "ask");

    for (int i = 1; i < SERVICES; i++)
        services = text_of("%s,%s", services,
                           import("service", exporter, text_of("s%d", i), text_of("s%d", i)));
    for (unsigned i = 0; i < IMPORTERS; i++) {
        push(text_of("A%u", i),
             i % 2 == 0 ? services
                        : text_of("%s,%s", services, import("stream", exporter, "a", "a")));
        clients[i] = log_in(i % SHARDS, text_of("A%u", i), "SUB a 1\r\n");
    }
}

Test(account_links, many_importers_follow_their_exporter_in_several_turns)
{
    struct client *clients[IMPORTERS], *service;

    push("Ashop", "");
    service = log_in(1, "Ashop", "SUB ask 1\r\n");
    add_importers(clients, "Ashop");
    visits = 0;
    push_with("Ashop", "", "'exports':[]");
    cr_expect_gt(visits, 1);
    for (int i = 0; i < IMPORTERS; i++)
        cr_expect_eq(arrivals(clients[i], "ask", service), 0);
}

Test(account_links, importers_of_changed_streams_do_not_wait_for_a_later_turn)
{
    struct client *clients[IMPORTERS], *source;

    push("Ashop", "");
    push("Amiddle", "");
    source = log_in(1, "Ashop", "");
    add_importers(clients, "Amiddle");
    listener.changed(listener.arg,
                     store("Amiddle", "",
                           test_json("'exports':[{'type':'stream','subject':'a'}],'imports':[%s]",
                                     import("stream", "Ashop", "a", "a"))));
    say(source, "PUB a 0\r\n\r\n");
    for (int i = 0; i < IMPORTERS; i++)
        cr_expect_eq(count_of(heard(clients[i]), "MSG a"), (size_t)i % 2);
}
