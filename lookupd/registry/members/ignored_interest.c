#include "lookupd/registry/members/ignored_interest.h"

#include "lib/base/log.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/registration.h"
#include "lookupd/registry/members/server_session.h"

bool ignored_interest_lacks_memory(const struct registry *registry, uint64_t *since_wall_ns)
{
    *since_wall_ns = UINT64_MAX;
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        const struct ignored_interest *ignored = &m->ignored;

        if (ignored->since_wall_ns != 0 && ignored->lacks_memory &&
            ignored->since_wall_ns < *since_wall_ns)
            *since_wall_ns = ignored->since_wall_ns;
    }
    return *since_wall_ns != UINT64_MAX;
}

uint32_t ignored_interest_count_members(const struct registry *registry)
{
    uint32_t count = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next)
        count += m->ignored.since_wall_ns != 0;
    return count;
}

/* Logs missing memory once for the daemon, and too many subjects once for each server. */
static void log_beginning(const struct member *member, bool lacks_memory)
{
    const struct registry *registry = member->session->registry;
    uint64_t since_wall_ns;

    if (!lacks_memory) {
        log_event(LOG_WARN, "node.too_many_subjects", "name=\"%s\" id=%s subjects=%u",
                  member_name(member), member->info.server_id, member_subject_count(member));
    } else if (!ignored_interest_lacks_memory(registry, &since_wall_ns)) {
        log_event(LOG_WARN, "lookupd.subjects_full",
                  "subjects=%u bytes=%llu reason=\"subject lookups are incomplete: raise the "
                  "memory limit or max_memory\"",
                  subjects_count(&registry->subjects),
                  (unsigned long long)registry->subjects.bytes);
    }
}

void ignored_interest_note(struct member *member, bool lacks_memory)
{
    struct ignored_interest *ignored = &member->ignored;

    if (ignored->since_wall_ns == 0) {
        log_beginning(member, lacks_memory);
        ignored->since_wall_ns = member->session->registry->wall_ns;
    }
    ignored->asked_ns = 0;
    ignored->lacks_memory = lacks_memory;
}

static bool has_tenth_free(uint64_t used, uint64_t max)
{
    return used < max - max / 10;
}

static bool has_room(const struct member *member)
{
    const struct registry_options *options = member->session->registry->options;
    struct subjects *subjects = &member->session->registry->subjects;

    if (!has_tenth_free(member_subject_count(member), (uint64_t)options->max_subjects))
        return false;
    if (options->max_subject_bytes == 0)
        return true;
    if (!has_tenth_free(subjects->bytes - subjects->removed_bytes,
                        subjects_common_bytes(options->max_subject_bytes)))
        return false;
    subjects_reclaim(subjects);
    return true;
}

void ignored_interest_tick(struct member *member)
{
    struct ignored_interest *ignored = &member->ignored;
    uint64_t now_ns = member->session->registry->now_ns;

    if (ignored->since_wall_ns == 0 || !member_is_natter(member))
        return;
    if (ignored->asked_ns == 0) {
        if (has_room(member) && registration_request_interest(member))
            ignored->asked_ns = now_ns;
    } else if (now_ns >= ignored->asked_ns + IGNORED_INTEREST_QUIET_NS) {
        *ignored = (struct ignored_interest){.since_wall_ns = 0};
        log_event(LOG_INFO, "node.subjects_complete", "name=\"%s\" id=%s subjects=%u",
                  member_name(member), member->info.server_id, member_subject_count(member));
    }
}
