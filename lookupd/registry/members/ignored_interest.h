/* ignored_interest: subjects of a server that the registry has no room for.
 *
 * Beyond max_subjects or max_subject_bytes, the registry ignores further subjects. It still tells nodes about each
 * other and sends clients to them, but its answers about subjects are incomplete, and say so.
 *
 *     COMPLETE --a subject is ignored--> INCOMPLETE --there is room--> ASKED --nothing ignored for a while--> COMPLETE
 *                                            ^-------a subject is ignored-----|
 *
 * When asked, natter nodes announce everything again. nats-servers do so only when they connect again, and stay
 * INCOMPLETE until then.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_IGNORED_INTEREST_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_IGNORED_INTEREST_H

#include <stdbool.h>
#include <stdint.h>

struct member;
struct registry;

/* If nothing is ignored for this time after the question, the answer was complete. */
#define IGNORED_INTEREST_QUIET_NS (UINT64_C(5) * 1000 * 1000 * 1000)

struct ignored_interest {
    uint64_t since_wall_ns; /* 0: the registry knows all subjects of the server */
    /* when it was asked to announce everything again; 0: not, or more was ignored since */
    uint64_t asked_ns;
    bool lacks_memory; /* the latest was ignored for max_subject_bytes, not for max_subjects */
};

/* Call this for each subject that was ignored for <lacks_memory>, or for the number of subjects. */
void ignored_interest_note(struct member *member, bool lacks_memory);

/* Asks for everything again as soon as a tenth of the limit is free. Call it every SERVER_SESSION_GOSSIP_NS. */
void ignored_interest_tick(struct member *member);

/* The number of servers of which some subjects are missing. */
uint32_t ignored_interest_count_members(const struct registry *registry);

/* Whether the memory for subjects is used up, and some are missing for that. *since_wall_ns is when that began. */
bool ignored_interest_lacks_memory(const struct registry *registry, uint64_t *since_wall_ns);

#endif
