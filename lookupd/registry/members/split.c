#include "lookupd/registry/members/split.h"

#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

static bool is_compared(const struct registry *registry, const struct member *m)
{
    return m->routes.is_known && !m->session->is_closing && !m->is_shutting_down &&
           registry->wall_ns >= m->since_wall_ns + SPLIT_AFTER_NS;
}

static bool has_route(const struct member *from, const struct member *to)
{
    return load_routes_have(&from->routes, bytes_hash(bytes_of_str(member_name(to))));
}

void split_note(struct registry *registry, struct member *member)
{
    bool is_apart = false;

    for (const struct member *m = registry->members; m != NULL && !is_apart; m = m->next)
        is_apart = m != member && is_compared(registry, m) && is_compared(registry, member) &&
                   member_may_meet(m, member) && !has_route(member, m);
    if (!is_apart)
        member->apart_since_wall_ns = 0;
    else if (member->apart_since_wall_ns == 0)
        member->apart_since_wall_ns = registry->wall_ns;
}

/* Makes one part of two. */
static void join_parts(struct registry *registry, const struct member *a, const struct member *b)
{
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->part == b)
            m->part = a;
    }
}

/* Joins the part of <member> with those of all earlier members that it has a route to. */
static void find_part(struct registry *registry, struct member *member)
{
    member->part = member;
    for (const struct member *m = registry->members; m != member; m = m->next) {
        if (m->part != NULL && m->part != member->part && member_may_meet(m, member) &&
            (has_route(m, member) || has_route(member, m)))
            join_parts(registry, m->part, member->part);
    }
}

static bool has_other_part(const struct registry *registry, const struct member *member)
{
    const struct member *m = registry->members;

    while (m != NULL && (m->part == NULL || m->part == member->part || !member_may_meet(m, member)))
        m = m->next;
    return m != NULL;
}

bool split_find(struct registry *registry)
{
    bool is_apart = false;
    bool is_split = false;

    for (struct member *m = registry->members; m != NULL; m = m->next) {
        m->part = NULL;
        is_apart |= m->apart_since_wall_ns != 0;
    }
    if (!is_apart)
        return false;
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        if (is_compared(registry, m))
            find_part(registry, m);
    }
    for (const struct member *m = registry->members; m != NULL && !is_split; m = m->next)
        is_split = m->part == m && has_other_part(registry, m);
    return is_split;
}

static uint32_t count_part(const struct registry *registry, const struct member *part)
{
    uint32_t count = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next)
        count += m->part == part && member_is_heard(m);
    return count;
}

void split_mark(struct registry *registry)
{
    bool is_split;

    if (registry->now_ns < registry->split_due_ns)
        return;
    registry->split_due_ns = registry->now_ns + CLOCK_NS_PER_SEC;
    is_split = split_find(registry);
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        const struct member *other = is_split && m->part != NULL ? registry->members : NULL;

        for (m->is_split_off = false; other != NULL && !m->is_split_off; other = other->next)
            m->is_split_off = other->part == other && member_may_meet(other, m) &&
                              count_part(registry, other) > count_part(registry, m->part);
    }
}
