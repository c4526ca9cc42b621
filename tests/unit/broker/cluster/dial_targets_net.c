#include "tests/unit/broker/cluster/dial_targets_net.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

struct net net;

static void on_resolve(void *arg, struct seed *seed)
{
    cr_assert_eq(arg, &net.dial_targets);
    cr_assert_lt(net.resolve_count, NET_ASKED_MAX);
    for (size_t i = 0; i < net.resolve_count; i++)
        cr_assert_neq(net.resolves[i], seed, "resolved twice at the same time");
    net.resolves[net.resolve_count++] = seed;
    net.resolves_ever++;
}

static void on_dial(void *arg, struct dial_target *dial_target)
{
    cr_assert_eq(arg, &net.dial_targets);
    cr_assert_lt(net.dial_count, NET_ASKED_MAX);
    for (size_t i = 0; i < net.dial_count; i++)
        cr_assert_neq(net.dials[i], dial_target, "dialled twice at the same time");
    if (net.before_dial != NULL)
        net.before_dial(dial_target);
    net.dials[net.dial_count++] = dial_target;
    net.dials_ever++;
}

/* --- configuration ---------------------------------------------------------------------------- */

const struct dial_targets_callbacks net_callbacks = {
    .arg = &net.dial_targets, .resolve = on_resolve, .dial = on_dial};

static void name(struct seed_list *list, struct seed_url urls[2], const char *first,
                 const char *second)
{
    urls[0] = (struct seed_url){.host = (char *)(uintptr_t)first, .port = NET_PORT};
    urls[1] = (struct seed_url){.host = (char *)(uintptr_t)second, .port = NET_PORT};
    list->items = urls;
    list->count = second != NULL ? 2 : first != NULL ? 1 : 0;
}

void name_seeds(const char *first, const char *second)
{
    name(&net.options.seeds, net.urls, first, second);
}

void name_lookupds(const char *first, const char *second)
{
    name(&net.options.lookupds, net.lookupd_urls, first, second);
}

void net_start(void)
{
    cr_assert(dial_targets_init(&net.dial_targets, &net.options, &net_callbacks, 1, net.now));
    dial_targets_check(&net.dial_targets);
}

void net_open(void)
{
    memset(&net, 0, sizeof net);
    net.now = 1000 * CLOCK_NS_PER_SEC;
    net.options.connect_retries = -1;
    net.options.cluster_forget_after_ns = (int64_t)NET_MINUTE_NS;
}

void net_close(void)
{
    dial_targets_check(&net.dial_targets);
    dial_targets_fini(&net.dial_targets);
    dial_targets_check(&net.dial_targets);
}

void net_reload(void)
{
    cr_expect(dial_targets_set_options(&net.dial_targets, &net.options, net.now));
    dial_targets_check(&net.dial_targets);
}

/* --- time ------------------------------------------------------------------------------------- */

void net_tick(void)
{
    dial_targets_tick(&net.dial_targets, net.now);
    dial_targets_check(&net.dial_targets);
    cr_assert_gt(dial_targets_next_due(&net.dial_targets), net.now, "everything due was done");
}

void net_pass(uint64_t ns)
{
    uint64_t until = net.now + ns;

    net_tick();
    while (dial_targets_next_due(&net.dial_targets) <= until) {
        uint64_t due = dial_targets_next_due(&net.dial_targets);

        net.now = due > net.now ? due : net.now;
        net_tick();
    }
    net.now = until;
}

/* --- resolver --------------------------------------------------------------------------------- */

static struct seed *take_resolve(const char *name)
{
    for (size_t i = 0; i < net.resolve_count; i++) {
        struct seed *seed = net.resolves[i];

        if (seed->url.host == NULL || strcmp(seed->url.host, name) != 0)
            continue;
        net.resolves[i] = net.resolves[--net.resolve_count];
        return seed;
    }
    return NULL;
}

bool is_resolving(const char *name)
{
    for (size_t i = 0; i < net.resolve_count; i++) {
        if (net.resolves[i]->url.host != NULL && strcmp(net.resolves[i]->url.host, name) == 0)
            return true;
    }
    return false;
}

void tell_resolved(struct seed *seed, const char *list)
{
    char text[256];
    const char *addresses[16];
    size_t count = 0;
    char *rest = text;
    char *address;

    cr_assert_lt(snprintf(text, sizeof text, "%s", list), (int)sizeof text);
    while ((address = strsep(&rest, " ")) != NULL) {
        if (*address != '\0')
            addresses[count++] = address;
    }
    dial_targets_resolved(&net.dial_targets, seed, addresses, count, net.now);
    dial_targets_check(&net.dial_targets);
}

void resolved(const char *name, const char *list)
{
    struct seed *seed = take_resolve(name);

    cr_assert_not_null(seed, "%s is being resolved", name);
    tell_resolved(seed, list);
    net_tick();
}

void await_resolving(const char *name)
{
    net_tick();
    while (!is_resolving(name)) {
        net.now = dial_targets_next_due(&net.dial_targets);
        cr_assert_neq(net.now, UINT64_MAX);
        net_tick();
    }
}

void resolves_again_to(const char *name, const char *list)
{
    await_resolving(name);
    resolved(name, list);
}

/* --- network ---------------------------------------------------------------------------------- */

static struct dial_target *take_dial(const char *address)
{
    for (size_t i = 0; i < net.dial_count; i++) {
        struct dial_target *dial_target = net.dials[i];

        if (strcmp(dial_target->host, address) != 0)
            continue;
        net.dials[i] = net.dials[--net.dial_count];
        return dial_target;
    }
    return NULL;
}

bool is_dialled(const char *address)
{
    for (size_t i = 0; i < net.dial_count; i++) {
        if (strcmp(net.dials[i]->host, address) == 0)
            return true;
    }
    return false;
}

struct dial_target *dialled(const char *address)
{
    struct dial_target *dial_target = take_dial(address);

    cr_assert_not_null(dial_target, "%s is dialled", address);
    return dial_target;
}

void answers(const char *address, const char *id)
{
    dial_targets_connected(&net.dial_targets, dialled(address), id, net.now);
    dial_targets_check(&net.dial_targets);
}

void refuses(const char *address)
{
    dial_targets_failed(&net.dial_targets, dialled(address), DIAL_TARGET_SILENT, net.now);
    dial_targets_check(&net.dial_targets);
}

void is_this_node(const char *address)
{
    dial_targets_found_self(&net.dial_targets, dialled(address), net.now);
    dial_targets_check(&net.dial_targets);
}

void all_refuse_for(uint64_t ns)
{
    uint64_t until = net.now + ns;

    net_tick();
    for (;;) {
        while (net.dial_count > 0)
            refuses(net.dials[0]->host);
        while (net.resolve_count > 0)
            tell_resolved(net.resolves[--net.resolve_count], "");
        if (dial_targets_next_due(&net.dial_targets) > until)
            break;
        net.now = dial_targets_next_due(&net.dial_targets) > net.now
                      ? dial_targets_next_due(&net.dial_targets)
                      : net.now;
        net_tick();
    }
    net.now = until;
}

void joined(const char *id)
{
    dial_targets_route_opened(&net.dial_targets, id, net.now);
    dial_targets_check(&net.dial_targets);
}

void lost(const char *id)
{
    dial_targets_route_closed(&net.dial_targets, id, net.now);
    dial_targets_check(&net.dial_targets);
}

void gossip(const char *address, const char *id)
{
    dial_targets_add_from_gossip(&net.dial_targets, address, NET_PORT, id, false, net.now);
    dial_targets_check(&net.dial_targets);
}

void gossip_of_one_met(const char *address, const char *id)
{
    dial_targets_add_from_gossip(&net.dial_targets, address, NET_PORT, id, true, net.now);
    dial_targets_check(&net.dial_targets);
}

struct dial_target *known(const char *address)
{
    return dial_targets_find(&net.dial_targets, address, NET_PORT);
}

bool is_met(const char *address)
{
    return known(address) != NULL && known(address)->state == DIAL_TARGET_CONNECTED;
}

uint64_t dialled_after(const char *address)
{
    uint64_t from = net.now;

    net_tick();
    while (!is_dialled(address)) {
        cr_assert_lt(dial_targets_next_due(&net.dial_targets), net.now + NET_MINUTE_NS,
                     "%s is dialled some day", address);
        net.now = dial_targets_next_due(&net.dial_targets);
        net_tick();
    }
    return net.now - from;
}

void expect_no_dial(void)
{
    net_pass(5 * NET_MINUTE_NS);
    cr_expect_eq(net.dial_count, 0);
}

void start_with_two_addresses(void)
{
    name_seeds("seed", NULL);
    net_start();
    net_tick();
    resolved("seed", "10.0.0.1 10.0.0.2");
}
