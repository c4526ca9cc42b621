/* sentinel: answers Redis clients like a Redis Sentinel, so that they find a node, and move when it leaves.
 *
 *     client: SENTINEL get-master-addr-by-name NAME      the best node for the client's address (choice.h)
 *     client: SUBSCRIBE +switch-master                   often on another connection, or at another daemon
 *     daemon: +sdown                                     when the client's node takes no more clients
 *     daemon: +switch-master                             SENTINEL_SWITCH_NS after there is another node
 *
 * A node that joins moves nobody, but later answers may name it. So a client can be at any node that ranks at least as
 * high as the one that was best when it subscribed. It gets the events when one of those leaves.
 * There is no login: any password is accepted, and forgotten. docs/reference/lookupd-api.md lists the commands.
 *
 * Ownership  The runtime owns the group and each sentinel. A sentinel owns its output buffer.
 * Threads    The registry's thread.
 * Limits     Below. A client that exceeds the limit of input or output is closed. */
#ifndef NATTER_LOOKUPD_REGISTRY_GATE_SENTINEL_H
#define NATTER_LOOKUPD_REGISTRY_GATE_SENTINEL_H

#include "lib/redis/resp.h"
#include "lookupd/registry/members/member.h"

#define SENTINEL_COMMAND_MAX 16384            /* bytes; a password may be a token */
#define SENTINEL_OUT_MAX ((size_t)32 << 10)   /* bytes */
#define SENTINEL_SUBSCRIPTIONS_MAX 32         /* channels and patterns of a connection */
#define SENTINEL_CHANNEL_MAX 48               /* bytes of each */
#define SENTINEL_ANSWERS 1024                 /* client addresses whose last answer is kept */
#define SENTINEL_LEFT_NS (30 * 1000000000ULL) /* new subscribers hear of a node that has left */

/* ioredis gives up for good if +switch-master arrives while it asks a Sentinel, and it asks as soon as its node dies.
 * After this time it has moved, and has closed its old subscription. */
#define SENTINEL_SWITCH_NS (2 * 1000000000ULL)

/* Where a client has been sent. */
struct sentinel_answer {
    uint64_t client;  /* a digest of its address */
    uint64_t rank;    /* of the node for this client: see choice_rank() */
    uint64_t cluster; /* a digest of the node's cluster */
    bool is_down;     /* the node has left, and the client has no other yet */
    char address[MEMBER_REDIS_ADDRESS_SIZE]; /* of the node; "": there was none */
    char name[MEMBER_CLUSTER_MAX + 1];       /* of the master, as the client calls it */
};

struct sentinel {
    struct sentinel *next;
    struct sentinel **back; /* see list.h */
    struct sentinels *group;
    void *owner;
    char ip[64];
    uint64_t id;
    struct resp_parser parser;
    bool is_resp3;
    bool has_spoken; /* a whole command has arrived */
    bool is_closing; /* ignores all input: write <out>, then close */
    struct buffer out;
    struct sentinel_answer answer;              /* valid while it has subscriptions */
    char moved_from[MEMBER_REDIS_ADDRESS_SIZE]; /* for the next +switch-master; "": none is owed */
    uint64_t switch_due_ns;
    size_t subscription_count;
    struct sentinel_subscription {
        bool is_pattern;
        uint8_t len;
        char name[SENTINEL_CHANNEL_MAX];
    } subscriptions[SENTINEL_SUBSCRIPTIONS_MAX];
};

struct sentinels {
    struct registry *registry;
    void (*wake)(void *owner);
    struct sentinel *first;
    uint64_t last_id;
    char left[MEMBER_REDIS_ADDRESS_SIZE]; /* of the last node that has left */
    uint64_t left_until_ns;
    uint64_t due_ns; /* of the earliest +switch-master */
    /* For clients that ask on one connection, and subscribe on another. One address may displace another. */
    struct sentinel_answer answers[SENTINEL_ANSWERS];
};

/* Starts to watch the nodes of <registry>, which must have none yet. <wake> is called with the owner of a sentinel that
 * may have new output without input. It must free no sentinel. NULL: out of memory. */
struct sentinels *sentinels_new(struct registry *registry, void (*wake)(void *owner));
void sentinels_free(struct sentinels *group); /* after its sentinels; ignores NULL */

/* Sends the events that are due at the registry's time. Call it at sentinels_next_due(), which is UINT64_MAX if no
 * event waits. Both accept NULL. */
void sentinels_tick(struct sentinels *group);
uint64_t sentinels_next_due(const struct sentinels *group);

/* Starts a conversation with a client at <ip>. The client speaks first. NULL: out of memory. */
struct sentinel *sentinel_new(struct sentinels *group, const char *ip, void *owner);
void sentinel_free(struct sentinel *s);

/* Answers all complete commands in <in>, and returns the number of bytes used. Pass the rest again together with the
 * next input; it is at most a few bytes longer than SENTINEL_COMMAND_MAX. */
size_t sentinel_input(struct sentinel *s, struct bytes in);

#endif
