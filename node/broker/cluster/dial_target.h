/* dial_target: one address where another node may be, and the state of the attempts to reach it.
 *
 *     WAITING --due--> DIALLING --connected--> CONNECTED --route closed--> WAITING ...
 *                               --failed--> WAITING
 *                               --it is this node itself--> SELF
 *
 * Each function below that changes a target stands for one event. dial_targets.h decides which addresses there are and
 * when to dial them.
 *
 * Threads   the same as dial_targets. Allocates nothing; time and randomness are arguments. */
#ifndef NATTER_NODE_BROKER_CLUSTER_DIAL_TARGET_H
#define NATTER_NODE_BROKER_CLUSTER_DIAL_TARGET_H

#include "lib/base/random.h"

#include <stdbool.h>
#include <stdint.h>

#define DIAL_TARGET_HOST_MAX 255
#define DIAL_TARGET_ID_MAX 63 /* longer server ids are cut */

/* Time between two attempts: it doubles from the first to the last value, plus or minus a
 * quarter at random. */
#define DIAL_TARGET_BACKOFF_FIRST_NS (UINT64_C(250) * 1000 * 1000)
#define DIAL_TARGET_BACKOFF_LAST_NS (UINT64_C(4) * 1000 * 1000 * 1000)
/* A new address, or one whose route has closed, is dialled after a random part of this time. So two nodes do
 * not dial each other at the same moment. */
#define DIAL_TARGET_JITTER_NS (UINT64_C(100) * 1000 * 1000)
/* An address in `routes` may belong to a load balancer, which leads to this node now and to another one next
 * time. So we dial it again, after this many times the usual backoff: two to three seconds at first, half a
 * minute in the end. */
#define DIAL_TARGET_SELF_BACKOFFS 8
/* A route that closes within this time counts as a failed attempt if it happens again and again. */
#define DIAL_TARGET_SHORT_ROUTE_NS (UINT64_C(1000) * 1000 * 1000)
/* When a node stops, all others have noticed after this time. */
#define DIAL_TARGET_GONE_NS (UINT64_C(15) * 1000 * 1000 * 1000)

/* Only change_state() in dial_target.c changes it. */
enum dial_target_state : uint8_t {
    DIAL_TARGET_WAITING,
    DIAL_TARGET_DIALLING,
    /* Another route to the node has opened meanwhile. The runtime still has to report the end of the dial. */
    DIAL_TARGET_DIALLING_WITH_ROUTE,
    DIAL_TARGET_CONNECTED,
    DIAL_TARGET_SELF
};

/* The result of the last attempt to reach an address. */
enum dial_target_answer {
    DIAL_TARGET_UNTRIED, /* nothing yet, or nothing since a long route has closed */
    DIAL_TARGET_ACCEPTS,
    DIAL_TARGET_REFUSES, /* something answered, but there was no route, or it closed at once */
    DIAL_TARGET_IS_SELF, /* the address leads to this node */
    DIAL_TARGET_ABSENT,  /* nothing listens there */
    DIAL_TARGET_SILENT
};

/* Whether the node at an address served clients at the last attempt: see admission.h. */
enum dial_target_readiness {
    DIAL_TARGET_READINESS_UNKNOWN, /* it has sent no INFO for routes */
    DIAL_TARGET_READY,
    DIAL_TARGET_UNREADY
};

struct seed;

struct dial_target {
    struct dial_target *next;
    struct dial_target *next_by_id;      /* see dial_targets_next_to() */
    char host[DIAL_TARGET_HOST_MAX + 1]; /* an IP address; from gossip, perhaps a name */
    uint16_t port;
    enum dial_target_state state;
    /* The seed that resolves to this address. If several do, one for lookup daemons is preferred. NULL: the address is
     * known only from gossip. */
    struct seed *seed;
    /* free it once no dial is under way, unless a route opens or a seed or gossip names it again */
    bool is_abandoned;
    bool skips_tls; /* of the current dial: see dial_targets_dial_without_tls() */
    bool is_marked; /* used by dial_targets_resolved() */
    enum dial_target_answer answer;
    enum dial_target_readiness readiness;
    /* of the node at this address; empty: unknown, or this node itself (SELF) */
    char server_id[DIAL_TARGET_ID_MAX + 1];
    uint32_t failures;        /* in a row */
    uint32_t refused_logins;  /* since the last route that was not short; selects the password */
    uint32_t short_routes;    /* routes in a row that closed within DIAL_TARGET_SHORT_ROUTE_NS */
    uint64_t dialled_ns;      /* the last time */
    uint64_t route_opened_ns; /* when the last route was opened */
    /* when the last route closed that was not short, or when the node at this address was first named */
    uint64_t no_route_since_ns;
    uint64_t due_ns;       /* WAITING, or SELF with a seed: when to dial */
    uint64_t last_seen_ns; /* when it was last connected, or named by gossip or a seed */
    /* Until then, it counts as just announced by another server, and may get the password: see route_proof.h. */
    uint64_t announced_until_ns;
};

/* Whether there is a route to the node at this address. */
static inline bool dial_target_has_route(const struct dial_target *target)
{
    return target->state == DIAL_TARGET_CONNECTED ||
           target->state == DIAL_TARGET_DIALLING_WITH_ROUTE;
}

/* Whether a dial is under way, whose result the runtime must report. */
static inline bool dial_target_is_dialling(const struct dial_target *target)
{
    return target->state == DIAL_TARGET_DIALLING ||
           target->state == DIAL_TARGET_DIALLING_WITH_ROUTE;
}

/* Whether the node at this address is known to be <server_id>. */
bool dial_target_leads_to(const struct dial_target *target, const char *server_id);

/* Whether a node should be at this address, but has no route. A node that has stopped must not count. So a seed or
 * gossip must still have named the address at least DIAL_TARGET_GONE_NS after the last route closed. */
bool dial_target_is_unreachable(const struct dial_target *target);

/* Sets the id of the node at this address, cut to DIAL_TARGET_ID_MAX. */
void dial_target_set_id(struct dial_target *target, const char *server_id);

/* Returns how long to wait after <failures> in a row, at least one. The time doubles up to
 * <last_ns>. */
uint64_t dial_target_backoff_ns(struct random *random, uint64_t last_ns, uint32_t failures);

/* Returns a random part of DIAL_TARGET_JITTER_NS. */
uint64_t dial_target_jitter_ns(struct random *random);

/* A seed has resolved to this address. */
void dial_target_resolved(struct dial_target *target, uint64_t now_ns);

/* Gossip has named this address. <has_route>: there is a route to the node that it names. */
void dial_target_announced(struct dial_target *target, struct random *random, bool has_route,
                           uint64_t now_ns);

/* A dial begins. */
void dial_target_begin_dial(struct dial_target *target, uint64_t now_ns);

/* Dialling has reached this node itself. Clear the id first. */
void dial_target_found_self(struct dial_target *target, struct random *random, uint64_t now_ns);

/* The address is of no further use, and a route to it no longer counts. */
void dial_target_abandon(struct dial_target *target);

/* Dialling has reached a node, and there is a route to it now. Set its id first. */
void dial_target_connected(struct dial_target *target, uint64_t now_ns);

/* There is a route to the node at this address, whichever side dialled. */
void dial_target_route_opened(struct dial_target *target, uint64_t now_ns);

/* Dialling has failed. Sets the next attempt after the backoff, unless there is another route by
 * now. */
void dial_target_fail(struct dial_target *target, enum dial_target_answer answer,
                      struct random *random, uint64_t last_ns, uint64_t now_ns);

/* Starts again: dials soon, and forgets earlier failures. An attempt that is under way
 * continues. */
void dial_target_retry_soon(struct dial_target *target, struct random *random, uint64_t now_ns);

/* The route to the node at this address has closed. A node that rejects us, for example because of a wrong
 * password, does so only after its INFO, when the route is open. So routes that close at once count as
 * failures. */
void dial_target_route_closed(struct dial_target *target, struct random *random, uint64_t last_ns,
                              uint64_t now_ns);

#endif
