/* daemons: the other lookup daemons, and the incidents that they know.
 *
 * Daemons do not connect to each other. A natter node passes messages on SERVER_INFO_LOOKUPD_SUBJECT from one of its
 * daemons to the others, and no client can send or receive these. So a daemon needs no address and no password of
 * another one. It only sends and accepts incidents of the cluster of that node.
 *
 *     {"id":A,"name":...,"last":17}            every few seconds: A exists, and its incidents have numbers up to 17
 *     {"id":B,"to":A,"after":12}               B asks for those that it has not seen
 *     {"id":A,"to":B,"upto":17,"incidents":[]}
 *
 * All three have the members of the first. A message that is lost costs a few seconds.
 *
 * Ownership  Owns its list.
 * Threads    The registry's thread.
 * Limits     DAEMONS_MAX pairs of daemon and cluster; then the one that is silent longest is forgotten. DAEMONS_BATCH
 *            numbers in one message. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_DAEMONS_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_DAEMONS_H

#include "lib/base/bytes.h"
#include "lib/base/clock.h"

struct member;
struct registry;

#define DAEMONS_MAX 256
#define DAEMONS_BATCH 100
#define DAEMONS_SILENT_NS (CLOCK_NS_A_SECOND * 20)
#define DAEMONS_SHOWN_NS (CLOCK_NS_A_SECOND * 3600 * 24) /* a silent one */

/* Another daemon, as heard through the nodes of one cluster. */
struct other_daemon {
    char id[64];
    char name[256];
    char version[64];
    char cluster[256];
    uint64_t started_wall_ns;
    uint64_t nodes; /* registered there, of all clusters */
    uint64_t first_heard_ns;
    uint64_t heard_ns;
    uint64_t heard_wall_ns;
    uint64_t seen;          /* its incidents up to this number have arrived */
    bool has_news_of_nodes; /* among them, and the tombstones do not show that yet */
};

/* All zero: none. */
struct daemons {
    struct other_daemon *items;
    size_t count;
};

/* Call it after each load report. About three nodes of each cluster then pass on that this daemon exists. */
void daemons_announce(struct member *member);

/* Takes a message that <member> has passed on. <json> may be any bytes. */
void daemons_receive(struct member *member, struct bytes json);

bool daemons_is_silent(const struct registry *registry, const struct other_daemon *daemon);

/* False for all entries of a daemon but the latest, and for a silent daemon that another one has replaced. */
bool daemons_is_shown(const struct registry *registry, const struct other_daemon *daemon);

#endif
