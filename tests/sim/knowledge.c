#include "tests/sim/knowledge.h"

#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"
#include "tests/sim/sim.h"
#include "tests/sim/wishes.h"

#define SERVICE "$SRV.PING." /* followed by the service's name and the instance's id */

/* --- nodes ---------------------------------------------------------------------------------------- */

static const char *identity_flaw(const struct sim_lookupd *l, const struct sim_node *node,
                                 const struct member *m)
{
    const struct registry *registry = &l->registry;
    enum member_state due = broker_is_leaving(&node->broker) ? MEMBER_DRAINING : MEMBER_UP;

    if (strcmp(member_name(m), node->host.name) != 0)
        return sim_flaw("%s thinks that %s is named %s", l->host.name, node->host.name,
                        member_name(m));
    if (strcmp(member_cluster(m), node->cluster.name) != 0)
        return sim_flaw("%s thinks that %s is in cluster \"%s\", not in \"%s\"", l->host.name,
                        node->host.name, member_cluster(m), node->cluster.name);
    if (strcmp(m->session->ip, node->host.ip) != 0)
        return sim_flaw("%s knows %s at %s, not at %s", l->host.name, node->host.name,
                        m->session->ip, node->host.ip);
    if (member_state(registry, m) != due)
        return sim_flaw("%s thinks that %s is %s, not %s", l->host.name, node->host.name,
                        member_state_name(member_state(registry, m)), member_state_name(due));
    return NULL;
}

/* NULL: no client of the node has such a subscription. */
static const struct wish *find_wish(const struct wishes by_account[SIM_ACCOUNTS],
                                    const struct holding *h)
{
    for (unsigned i = 0; i < SIM_ACCOUNTS; i++) {
        if (bytes_equal_str(subject_account(h->subject), sim_accounts[i]))
            return wishes_find(&by_account[i], subject_pattern(h->subject), holding_queue(h));
    }
    return NULL;
}

/* Compares the node's interest as the daemon knows it with its clients' subscriptions. */
static const char *interest_flaw(const struct sim_lookupd *l, const struct sim_node *node,
                                 const struct member *m,
                                 const struct wishes by_account[SIM_ACCOUNTS])
{
    const struct holding *h;
    uint32_t due = 0;

    for (unsigned i = 0; i < SIM_ACCOUNTS; i++)
        due += wishes_count(&by_account[i]);
    if (member_subject_count(m) != due)
        return sim_flaw("%s knows %u subjects of %s, expected %u", l->host.name,
                        member_subject_count(m), node->host.name, due);
    for (uint32_t at = 0; (h = table_next(&m->interest, &at)) != NULL;) {
        struct bytes account = subject_account(h->subject);
        struct bytes pattern = subject_pattern(h->subject);
        struct bytes queue = holding_queue(h);
        const struct wish *wish = find_wish(by_account, h);

        if (wish == NULL)
            return sim_flaw(
                "%s knows interest of %s in %.*s \"%.*s\" \"%.*s\", which it does not have",
                l->host.name, node->host.name, BYTES_ARG(account), BYTES_ARG(pattern),
                BYTES_ARG(queue));
        if (h->weight != wish->weight)
            return sim_flaw("%s knows %u members on %s of \"%.*s\" \"%.*s\", expected %u",
                            l->host.name, h->weight, node->host.name, BYTES_ARG(pattern),
                            BYTES_ARG(queue), wish->weight);
    }
    return NULL;
}

static bool has_tombstone(const struct registry *registry, const char *id)
{
    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        if (strcmp(t->id, id) == 0)
            return true;
    }
    return false;
}

static const char *node_flaw(const struct sim_lookupd *l, const struct sim_node *node)
{
    const struct registry *registry = &l->registry;
    const struct member *m = registry_find_id(registry, bytes_of_str(node->broker.server_id));
    unsigned count = sim_network_count(l->host.sim, l->host.index, node->host.index);
    struct wishes wishes[SIM_ACCOUNTS];
    const char *wrong;

    if (m == NULL)
        return sim_flaw("%s does not know %s", l->host.name, node->host.name);
    if (count != 1)
        return sim_flaw("%s and %s have %u connections", l->host.name, node->host.name, count);
    if (has_tombstone(registry, node->broker.server_id))
        return sim_flaw("%s has a tombstone for %s, which is running", l->host.name,
                        node->host.name);
    wrong = identity_flaw(l, node, m);
    if (wrong != NULL)
        return wrong;
    for (unsigned i = 0; i < SIM_ACCOUNTS; i++)
        wishes_gather(&wishes[i], node, i);
    wrong = interest_flaw(l, node, m, wishes);
    for (unsigned i = 0; i < SIM_ACCOUNTS; i++)
        wishes_fini(&wishes[i]);
    return wrong;
}

static const char *nodes_flaw(const struct sim_lookupd *l)
{
    const struct sim *sim = l->host.sim;
    const char *wrong = NULL;
    unsigned running = 0;

    for (unsigned i = 0; i < sim->node_count && wrong == NULL; i++) {
        if (!sim_node_runs(&sim->nodes[i]))
            continue;
        running++;
        wrong = node_flaw(l, &sim->nodes[i]);
    }
    if (wrong == NULL && l->registry.member_count != running)
        wrong = sim_flaw("%s knows %u nodes, expected %u", l->host.name, l->registry.member_count,
                         running);
    return wrong;
}

/* --- subjects and services ------------------------------------------------------------------------- */

/* Whether one subject can match both patterns. Written without the registry's code. */
static bool patterns_overlap(const char *a, const char *b)
{
    size_t a_len = strcspn(a, ".");
    size_t b_len = strcspn(b, ".");

    if (a[0] == '>' || b[0] == '>')
        return true;
    if (a[0] != '*' && b[0] != '*' && (a_len != b_len || memcmp(a, b, a_len) != 0))
        return false;
    if (a[a_len] == '\0' || b[b_len] == '\0')
        return a[a_len] == b[b_len];
    return patterns_overlap(a + a_len + 1, b + b_len + 1);
}

struct tally {
    const struct wishes *patterns;
    uint32_t visited;
    uint32_t services;
    bool has_unexpected;
};

static bool count_subject(void *arg, struct subject *subject)
{
    struct tally *tally = arg;
    struct bytes name;
    struct bytes id;

    tally->visited++;
    tally->services += subjects_service(subject_pattern(subject), &name, &id);
    if (wishes_find(tally->patterns, subject_pattern(subject), bytes_of("", 0)) == NULL)
        tally->has_unexpected = true;
    return true;
}

static uint32_t count_overlapping(const struct wishes *patterns, const char *pattern)
{
    const struct wish *wish;
    uint32_t count = 0;

    for (uint32_t at = 0; (wish = table_next(&patterns->table, &at)) != NULL;)
        count += patterns_overlap(wish->pattern, pattern);
    return count;
}

static uint32_t count_services(const struct wishes *patterns)
{
    const struct wish *wish;
    uint32_t count = 0;

    for (uint32_t at = 0; (wish = table_next(&patterns->table, &at)) != NULL;)
        count += strncmp(wish->pattern, SERVICE, strlen(SERVICE)) == 0;
    return count;
}

/* A search for each pattern must find exactly the patterns that overlap it. */
static const char *search_flaw(struct sim_lookupd *l, const struct subjects_scope *scope,
                               const struct wishes *patterns)
{
    const struct wish *wish;

    for (uint32_t at = 0; (wish = table_next(&patterns->table, &at)) != NULL;) {
        struct tally tally = {.patterns = patterns};
        uint32_t due = count_overlapping(patterns, wish->pattern);

        subjects_overlapping(&l->registry.subjects, scope, bytes_of_str(wish->pattern),
                             count_subject, &tally);
        if (tally.has_unexpected || tally.visited != due)
            return sim_flaw("%s finds %u subjects of %.*s that overlap \"%s\", expected %u",
                            l->host.name, tally.visited, BYTES_ARG(scope->account), wish->pattern,
                            due);
    }
    return NULL;
}

static const char *patterns_flaw(struct sim_lookupd *l, const struct subjects_scope *scope,
                                 const struct wishes *patterns)
{
    struct subjects *subjects = &l->registry.subjects;
    struct tally all = {.patterns = patterns};
    struct tally services = {.patterns = patterns};

    subjects_with_prefix(subjects, scope, bytes_of("", 0), count_subject, &all);
    if (all.has_unexpected || all.visited != wishes_count(patterns))
        return sim_flaw("%s lists %u subjects of %.*s, expected %u", l->host.name, all.visited,
                        BYTES_ARG(scope->account), wishes_count(patterns));
    subjects_with_prefix(subjects, scope, bytes_of_str(SERVICE), count_subject, &services);
    if (services.services != services.visited || services.services != count_services(patterns))
        return sim_flaw("%s lists %u services of %.*s, expected %u", l->host.name,
                        services.services, BYTES_ARG(scope->account), count_services(patterns));
    return search_flaw(l, scope, patterns);
}

static const char *subjects_flaw(struct sim_lookupd *l)
{
    const char *wrong = NULL;

    for (unsigned i = 0; i < SIM_ACCOUNTS && wrong == NULL; i++) {
        const struct subjects_scope scope = {.account = bytes_of_str(sim_accounts[i])};
        struct wishes patterns;

        wishes_gather_patterns(&patterns, l->host.sim, i);
        wrong = patterns_flaw(l, &scope, &patterns);
        wishes_fini(&patterns);
    }
    return wrong;
}

/* --- where clients are sent ------------------------------------------------------------------- */

static bool is_choice_of(const struct sim_node *node, const struct sim_node *client_of)
{
    return sim_node_runs(node) && !broker_is_leaving(&node->broker) &&
           strcmp(node->cluster.name, client_of->cluster.name) == 0;
}

/* A client in the zone of <node> must be offered every node of its cluster that accepts clients, near ones first. */
static const char *choice_flaw(struct sim_lookupd *l, const struct sim_node *node)
{
    const struct sim *sim = l->host.sim;
    struct choice_request wish = {.zone = bytes_of_str(node->options.zone),
                                  .cluster = bytes_of_str(node->cluster.name),
                                  .count = CHOICE_MAX};
    struct member *best[CHOICE_MAX];
    size_t count = choice_make(&l->registry, &wish, false, best);
    size_t due = 0;
    size_t near = 0;

    for (unsigned i = 0; i < sim->node_count; i++) {
        bool is_due = is_choice_of(&sim->nodes[i], node);

        due += is_due;
        near += is_due && strcmp(sim->nodes[i].options.zone, node->options.zone) == 0;
    }
    if (count != (due < CHOICE_MAX ? due : CHOICE_MAX))
        return sim_flaw("%s sends clients to %zu nodes, expected %zu", l->host.name, count, due);
    for (size_t i = 0; i < count; i++) {
        if ((strcmp(best[i]->zone, node->options.zone) == 0) != (i < near))
            return sim_flaw("%s sends clients in zone \"%s\" to %s in the wrong order",
                            l->host.name, node->options.zone, member_name(best[i]));
    }
    return NULL;
}

static const char *choices_flaw(struct sim_lookupd *l)
{
    const struct sim *sim = l->host.sim;
    const char *wrong = NULL;

    for (unsigned i = 0; i < sim->node_count && wrong == NULL; i++) {
        if (sim_node_runs(&sim->nodes[i]))
            wrong = choice_flaw(l, &sim->nodes[i]);
    }
    return wrong;
}

/* --- public checks --------------------------------------------------------------------------------- */

const char *sim_lookupd_flaw(struct sim_lookupd *lookupd)
{
    const char *wrong = nodes_flaw(lookupd);

    if (wrong == NULL)
        wrong = subjects_flaw(lookupd);
    return wrong != NULL ? wrong : choices_flaw(lookupd);
}

const char *sim_lookupds_flaw(struct sim *sim)
{
    const char *wrong = NULL;

    for (unsigned i = 0; i < sim->lookupd_count && wrong == NULL; i++) {
        if (sim_host_runs(&sim->lookupds[i].host))
            wrong = sim_lookupd_flaw(&sim->lookupds[i]);
    }
    return wrong;
}

const char *sim_knowledge_flaw(struct sim *sim)
{
    const char *wrong = sim_urls_flaw(sim);

    return wrong != NULL ? wrong : sim_lookupds_flaw(sim);
}

const char *sim_knowledge_residue_flaw(struct sim *sim)
{
    for (unsigned i = 0; i < sim->lookupd_count; i++) {
        const struct registry *registry = &sim->lookupds[i].registry;

        if (sim_host_runs(&sim->lookupds[i].host) && table_count(&registry->subjects.by_name) != 0)
            return sim_flaw("%s still has %u subjects without subscribers",
                            sim->lookupds[i].host.name, table_count(&registry->subjects.by_name));
    }
    return NULL;
}

bool sim_lookupds_know_all(struct sim *sim)
{
    return sim_lookupds_flaw(sim) == NULL;
}

bool sim_all_is_known(struct sim *sim)
{
    return sim_knowledge_flaw(sim) == NULL;
}
