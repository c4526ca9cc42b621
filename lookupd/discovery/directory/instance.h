/* instance: one running copy of a service, which is a NATS microservice (ADR-32).
 *
 *     $SRV.INFO   -->  profile:  version, description, metadata; from these address, port and tags
 *     $SRV.STATS  -->  stats:    counters, endpoints, the result of its own check
 *     its node    -->  client:   name, ID and IP address of its connection
 *
 * Ownership  The directory owns instances (directory.h). A pointer to one, or to its texts, is valid until the registry
 *            gets input or a tick.
 * Threads    The registry's thread.
 * Limits     All texts come from tenants. They are limited as below, but may contain any character: escape them. */
#ifndef NATTER_LOOKUPD_DISCOVERY_DIRECTORY_INSTANCE_H
#define NATTER_LOOKUPD_DISCOVERY_DIRECTORY_INSTANCE_H

#include "lib/base/bytes.h"
#include "lib/base/text.h"
#include "lib/base/timers.h"
#include "lib/nats/micro.h"

#include <stdbool.h>
#include <stdint.h>

struct host_name;
struct member;
struct question;
struct registry;
struct request;
struct service;

#define INSTANCE_ANSWER_MAX ((size_t)1 << 20) /* bytes; a longer answer counts as none */
#define INSTANCE_ENDPOINTS_MAX 64
#define INSTANCE_TEXT_MAX 256 /* bytes of a version, description or error; the rest is cut */

enum instance_status {
    INSTANCE_NEW, /* has not answered yet */
    INSTANCE_OK,
    INSTANCE_SILENT,  /* its lease has ended */
    INSTANCE_FAILING, /* its check fails */
    INSTANCE_MOVING,  /* no node has its subscription, but its lease has not ended */
    INSTANCE_STATUSES
};

/* "new", "ok", "silent", "failing", "moving" */
const char *instance_status_name(enum instance_status status);

enum instance_address_kind {
    INSTANCE_ADDRESS_NONE,
    INSTANCE_ADDRESS_IPV4,
    INSTANCE_ADDRESS_IPV6,
    INSTANCE_ADDRESS_NAME /* a host name: labels of 1 to 63 letters, digits, '-' and '_'; at most 253 bytes */
};

struct instance_address {
    struct bytes text; /* IPv6 without brackets; empty for INSTANCE_ADDRESS_NONE */
    enum instance_address_kind kind;
    uint8_t ip[16]; /* in network order; IPv4 takes the first four bytes */
};

/* Texts are empty if the instance has not sent them. */
struct instance_profile {
    struct bytes version;
    struct bytes description;
    /* The members of a JSON object, all strings: "\"port\":\"80\",\"tags\":\"a,b\"". */
    struct bytes metadata;
    struct bytes tags;    /* between MICRO_TAG_SEPARATOR; none is empty or has blanks around it */
    struct bytes address; /* as in the metadata; use instance.address */
    struct bytes zone;    /* MICRO_ZONE */
    uint16_t port;        /* 0: none */
    bool has_zone;
    bool is_cut;  /* some metadata was left out */
    char *memory; /* of the texts */
    size_t bytes;
};

/* Sums over all endpoints, since the instance started. */
struct instance_stats {
    uint64_t requests;
    uint64_t errors;
    uint64_t processing_ns;
    /* Members of a JSON object: "\"endpoints\":[...],\"last_error\":...". Empty if they are too long, or memory ran
     * out. */
    struct bytes details;
    struct bytes check_output; /* why its check fails; in the memory of <details> */
    bool fails_check;
    bool is_replicated;        /* MICRO_REPLICATED */
    bool has_warning;          /* it is healthy, but not "passing" in Consul's API */
    bool has_metadata;         /* some libraries send it only with $SRV.INFO */
    uint64_t profile_digest;   /* of version, zone and metadata, as they were sent */
    uint64_t endpoints_digest; /* of their names and subjects */
    uint64_t first_node; /* the digest of MICRO_FIRST_NODE; 0: it has no standby connections */
};

/* The connection of an instance, as its node reports it. */
struct instance_client {
    uint64_t cid;  /* 0: the client is not known */
    char name[64]; /* cut if it is longer */
    char ip[46];
    char node_ip[46];    /* at which other machines reach the machine of its node; "": unknown */
    bool is_node_local;  /* that is the daemon's machine */
    bool is_beside_node; /* <ip> is loopback, or another address of its node's machine */
};

/* The node of an instance. Its instances share this copy, which outlives the node while they are moving. */
struct instance_node {
    struct registry *registry;
    uint32_t users;
    bool has_named_cluster;
    uint64_t judged_ns; /* when the daemon last counted the nodes of its cluster */
    char id[64];
    char name[257];
    char zone[65];
};

struct instance {
    struct service *service; /* has its name, account and cluster */
    struct bytes id;
    enum instance_status status;
    struct instance_address address; /* from the metadata, or else the client's IP address */
    /* That is a loopback address, which only the daemon's machine may get. */
    bool has_local_address;
    char zone[65]; /* that of its address in the option "zones", or else of its profile or <node> */
    struct host_name *host_name; /* see host_names.h; may be NULL */
    struct instance_profile profile;
    struct instance_stats stats;
    struct instance_client client;
    struct instance_node *node; /* that of <client>; never NULL, but the node may be gone */
    uint64_t since_wall_ns;
    bool may_not_answer; /* its node says that permissions keep it from answering */

    /* The rest is for the directory and for instances.c. */
    uint64_t digest; /* its part of an index; 0: it is not counted */
    size_t bytes;
    uint32_t share; /* see directory_share() */
    bool has_user;  /* it is no newcomer */
    bool may_stay;  /* its user has had room for it, with this profile */
    enum instance_status counted_as;
    uint64_t renewed_ns; /* when the latest answered question was sent; 0: it has never answered */
    uint64_t unanswered_ns; /* when its first questions ended without an answer; 0: they have not */
    uint64_t deregistered_ns; /* when a deregistration arrived; 0: none is pending */
    uint64_t grace_ns;        /* of that deregistration */
    uint64_t lease_end_ns;    /* follows from these four: see find_lease_end() in instances.c */
    uint64_t prompted_ns;     /* when there was last a reason to ask it before its turn */
    uint64_t status_since_wall_ns; /* when it began or ceased to be silent or failing */
    struct question *questions;    /* for $SRV.STATS, while they wait for the answer */
    struct request *info_request;  /* the same for $SRV.INFO */
    struct timer timer;            /* when it is asked next */
    struct instance *older;        /* among those that are due */
    struct instance *newer;
    bool is_due;
    bool needs_info;
    bool is_urgent;         /* it is asked before its turn */
    bool is_subscribed;     /* at any node */
    bool is_node_answering; /* it has answered the last question at <node> */
    bool is_unreported;     /* not even <node> has reacted to that question in time */
    bool is_held; /* it was healthy until its lease ended, and has been doubted ever since */
    bool has_incident;
    char text[];
};

/* Says what is wrong with the instance, as a sentence without a full stop; or nothing. Points into <out>, or to a
 * constant. */
#define INSTANCE_REASON_SIZE (INSTANCE_TEXT_MAX + 32)
struct bytes instance_reason(const struct instance *instance, char out[INSTANCE_REASON_SIZE]);

/* Whether it has all <tags>, which MICRO_TAG_SEPARATOR separates. */
bool instance_has_tags(const struct instance *instance, struct bytes tags, bool ignores_case);

/* Sets the kind to INSTANCE_ADDRESS_NONE if <text> is no IP address or host name. The result points into <text>. */
struct instance_address instance_address_read(struct bytes text);

/* Copies <text> to *room, which must be large enough, and advances *room. Returns the copy. */
static inline struct bytes instance_copy_text(char **room, struct bytes text)
{
    *room = text_append(*room, text);
    return bytes_of(*room - text.len, text.len);
}

/* Both read an answer, and return false if it is none. They take a few passes over the text, and no memory in
 * proportion to it. The caller frees out->memory, or out->details. A profile can be read from both kinds of answer,
 * but only $SRV.INFO has the description. */
bool instance_profile_read(struct bytes json, struct instance_profile *out);
bool instance_stats_read(struct bytes json, struct instance_stats *out);

/* Sets the fields of <client> that describe the machine of its node, <member>. Set client->ip first. */
void instance_client_locate(struct instance_client *client, const struct member *member);

/* Sets instance->zone from its current address, profile and node. */
void instance_update_zone(struct instance *instance);

/* Gives <member> a struct instance_node in its <watcher_state>, unless it has one. The member holds the first
 * reference. Returns false if memory runs out. */
bool instance_node_prepare(struct member *member);

/* Copies the current ID, name and zone of <member>. */
void instance_node_describe(const struct member *member, struct instance_node *node);

/* Drops a reference, and frees <node> after the last one. Accepts NULL. */
void instance_node_release(struct instance_node *node);

#endif
