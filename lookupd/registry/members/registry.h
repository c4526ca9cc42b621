/* registry: everything that a lookup daemon knows.
 *
 * It holds the registered servers, their clusters and interest, the servers that left recently, the latest changes
 * (event_log.h), and the load of the last minutes. Conversations with servers (server_session.h) fill it, and the
 * modules read it. After a restart, servers register again.
 *
 *     session --> member --interest--> subjects
 *                    \---- joins, leaves -----> tombstones, event log
 *
 * Ownership  The registry owns everything except the sessions, which belong to the runtime. A
 *            member lives as long as its session is registered. Copy its name if you need it for
 *            longer.
 * Threads    One. It reads no clock and no socket: call registry_set_time() to pass the time.
 * Limits     See struct registry_options. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_REGISTRY_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_REGISTRY_H

#include "lib/base/random.h"
#include "lib/base/table.h"
#include "lib/base/timers.h"
#include "lookupd/registry/catalog/event_log.h"
#include "lookupd/registry/catalog/history.h"
#include "lookupd/registry/catalog/incidents.h"
#include "lookupd/registry/catalog/subjects.h"
#include "lookupd/registry/catalog/tombstones.h"
#include "lookupd/registry/catalog/zones.h"
#include "lookupd/registry/members/account_names.h"
#include "lookupd/registry/members/requests.h"

#include <stdbool.h>
#include <stdint.h>

struct member;
struct server_session;

/* The account of clients whose user belongs to no other account. */
#define REGISTRY_GLOBAL_ACCOUNT "$G"

#define REGISTRY_URL_SIZE 272 /* as ADDRESS_URL_SIZE */

/* Settings. The texts belong to the caller and must outlive the registry. */
struct registry_options {
    const char *name;           /* of this daemon; "" for its ID */
    const char *cluster;        /* the only cluster it serves; "" for any */
    const char *user;           /* that servers must log in with; "" for no login */
    const char *password;       /* one on each line: all are accepted */
    const char *system_account; /* see member_system_account() */
    const char *datacenter;     /* the name of all clusters together, for Consul clients */
    bool trusts_account_names;  /* see account_names.h */
    struct zones zones;         /* zones of networks; may be empty */
    int64_t max_nodes;
    int64_t max_subjects;       /* of one node */
    uint64_t max_subject_bytes; /* memory for the subjects of all nodes; 0: no limit */
    int64_t auth_timeout_ns;    /* for a server's handshake */
    int64_t ping_interval_ns;   /* silence after which a server is sent a PING */
    int64_t ping_max;           /* unanswered PINGs after which it is disconnected */
    int64_t tombstone_for_ns;
    char
        client_url[REGISTRY_URL_SIZE]; /* that nodes tell their clients: "host:port"; "" for none */
    char websocket_url[REGISTRY_URL_SIZE];
    bool gathers_incidents; /* from nodes; the simulator does not expect these requests */
};

struct registry_counts {
    uint64_t joined;
    uint64_t left;     /* after an announced shutdown */
    uint64_t lost;     /* without notice */
    uint64_t refused;  /* connections that did not become a member */
    uint64_t interest; /* interest lines accepted */
    /* interest lines ignored: beyond max_subjects or max_subject_bytes, or invalid */
    uint64_t interest_over;
    uint64_t loads; /* load reports read */
    /* /metrics explains these */
    uint64_t dns_answers, dns_not_found, dns_failed, dns_refused;
    uint64_t dns_truncated, dns_ignored;
};

/* Servers whose login was refused. Anybody who reaches the port can cause this, so only the number and the last one are
 * kept. A node tries again at least once a second: after REFUSED_LOGINS_QUIET_NS without any, the next one counts from
 * 1. */
#define REFUSED_LOGINS_QUIET_NS (UINT64_C(60) * 1000 * 1000 * 1000)

/* Nodes that cannot register try again well within this time. */
#define REGISTRY_ATTEMPTS_QUIET_NS (UINT64_C(15) * 1000 * 1000 * 1000)

struct refused_logins {
    uint64_t count;
    char last_ip[64];
    uint64_t last_wall_ns;
    uint64_t since_wall_ns;
};

/* A module that keeps state about members and their interest. The registry calls it after each change. */
struct registry_watcher {
    void (*interest)(struct registry *registry, struct member *member,
                     const struct subject_name *name);
    /* Whether to keep this subject beyond max_subjects, and up to a quarter beyond max_subject_bytes. */
    bool (*needs)(struct registry *registry, const struct subject_name *name);
    /* Gets the payload of a message to MICRO_DEREGISTRATION_SUBJECT. */
    void (*deregistration)(struct registry *registry, const struct member *member,
                           struct bytes account, struct bytes text);
    void (*joined)(struct registry *registry);
    void (*left)(struct registry *registry, struct member *member);
    void (*changed)(struct registry *registry, struct member *member); /* its name, zone or state */
    void (*tick)(struct registry *registry); /* these two: as the registry's own */
    uint64_t (*next_due)(const struct registry *registry);
};

struct registry {
    const struct registry_options *options; /* replaced by registry_set_options() */
    char server_id[64];
    const char *name;
    uint16_t route_port; /* where servers register, as announced in INFO; set once it is known */
    struct random random;
    uint64_t now_ns;  /* monotonic */
    uint64_t wall_ns; /* since 1970, for display */
    uint64_t started_ns;
    uint64_t started_wall_ns;
    uint64_t
        resumed_wall_ns; /* when it last ran again after a pause of over ping_interval; 0: never */
    struct server_session *sessions; /* all open ones, registered or not */
    struct member *members;          /* in the order in which they joined */
    struct member **members_end;
    uint32_t member_count;
    uint64_t marks;     /* see member_mark() */
    uint32_t leaving;   /* sessions that are still being freed: see server_session_free() */
    struct table by_id; /* members by server ID */
    struct subjects subjects;
    struct account_names account_names;
    struct json_t *lost_depths; /* <depths> of lost members, by their IDs; may be NULL */
    struct tombstones tombstones;
    struct timer tombstones_end; /* when the first tombstone expires */
    struct event_log events;
    struct history history;
    struct incidents incidents;
    struct requests requests;         /* to nodes and microservices */
    struct registry_watcher *watcher; /* must be set right after registry_init() */
    struct timers timers;             /* one for each session, and tombstones_end */
    uint64_t split_due_ns;            /* see split_mark() */
    struct registry_counts counts;
    struct refused_logins refused_logins;
    bool has_had_ready_node;         /* stays true: see registry_lacks_usable_node() */
    uint64_t attempts_fail_until_ns; /* see REGISTRY_ATTEMPTS_QUIET_NS */
};

/* Creates an empty registry. <seed> is for random choices; the server ID comes from the system's
 * secure random source.
 * False: that source failed, or memory ran out. */
bool registry_init(struct registry *registry, const struct registry_options *options, uint64_t seed,
                   uint64_t now_ns, uint64_t wall_ns);
void registry_fini(struct registry *registry); /* every session must have been freed */

/* Switches to new options, which must outlive the registry. Running timers keep their old
 * intervals, and registered servers keep their cluster. All sessions close if no earlier password is valid. */
void registry_set_options(struct registry *registry, const struct registry_options *options);

/* Sets the current time. Call it before passing anything new to the registry. now_ns never goes
 * back. */
void registry_set_time(struct registry *registry, uint64_t now_ns, uint64_t wall_ns);

/* Does everything that is due: sends PINGs and gossip, closes silent servers, expires
 * tombstones. Call it about every 100 ms, or when registry_next_due() says so. */
void registry_tick(struct registry *registry);
uint64_t registry_next_due(const struct registry *registry);

/* NULL if there is none. */
struct member *registry_find_id(const struct registry *registry, struct bytes id);

/* Finds a member by its ID, or by its name if that is unique. NULL if there is none. */
struct member *registry_find(const struct registry *registry, struct bytes id_or_name);

/* Whether a node of this cluster is registered. */
bool registry_has_cluster(const struct registry *registry, struct bytes cluster);

/* Commands of the operator. member.h describes their effect. */
void registry_drain(struct registry *registry, struct member *member);
void registry_undrain(struct registry *registry, struct member *member);
void registry_tombstone(struct registry *registry, struct member *member);

/* Asks the nodes whose turn it is, which includes new ones, for their condition. registry_tick() does so regularly. */
void registry_ask_conditions(struct registry *registry);

/* Asks a drained node to close some of its clients, and to refuse new ones for three seconds. */
void registry_move_clients(struct member *member);

void registry_check(const struct registry *registry);

/* Whether a server has tried to log in lately, and was refused. */
static inline bool registry_refuses_logins(const struct registry *registry)
{
    const struct refused_logins *refused = &registry->refused_logins;

    return refused->count > 0 &&
           registry->wall_ns < refused->last_wall_ns + REFUSED_LOGINS_QUIET_NS;
}

/* Whether nodes try to register, but no ready node ever has. The daemon must not replace one that works then. After the
 * first ready node this stays false, so that somebody who cannot log in has no effect on a working daemon. */
static inline bool registry_lacks_usable_node(const struct registry *registry)
{
    return !registry->has_had_ready_node &&
           (registry->member_count > 0 || registry->now_ns < registry->attempts_fail_until_ns);
}

#define REGISTRY_NO_USABLE_NODE_REASON                                                             \
    "nodes try to authenticate, but none is registered and ready: compare password, TLS and "      \
    "cluster name with theirs"

/* --- for registration.c and server_session.c --------------------------------------------------------- */

/* Adds <member>, connects it with its session, and announces it to the others. False if memory
 * runs out. */
bool registry_join(struct registry *registry, struct member *member);

/* Removes some subjects of a member that leaves. Returns whether there are no more. */
#define REGISTRY_SHED_SUBJECTS 500 /* less than a millisecond of work */
bool registry_shed(struct registry *registry, struct member *member);

/* Removes and frees <member>, after registry_shed() has returned true. */
void registry_part(struct registry *registry, struct member *member, enum departure reason);

/* Notes when the state of <member> changed, and reports it. Call it after each change. */
void registry_state_changed(struct registry *registry, struct member *member);

#endif
