#include "node/broker/shard/source.h"

#define THIS_NODE (TO_HERE | TO_SHARDS)
#define EVERYWHERE (THIS_NODE | TO_NODES | TO_LEAF_NODES | TO_HUBS)

/* The sending node has served the other nodes, and each node has its own connections to the hubs. */
#define BELOW (THIS_NODE | TO_LEAF_NODES)

/* A hub sends each message to every node of this cluster that has interest. */
#define NO_NODES (EVERYWHERE & ~TO_NODES)

/* struct source_rule explains the columns. SOURCE_HUB_RENAMED does not reroute: the hub has sent the message to every
 * node, so a queue group could get one copy from each of them. */
/* clang-format off */
const struct source_rule source_rules[SOURCE_KINDS] = {
    /*                          plain           groups        members                   reroutes stored services */
    [SOURCE_CLIENT]          = {EVERYWHERE,     GROUPS_ALL,   EVERYWHERE,               false,   true,  true},
    [SOURCE_RESPONSE]        = {EVERYWHERE,     GROUPS_ALL,   EVERYWHERE,               false,   true,  false},
    [SOURCE_ROUTE]           = {BELOW,          GROUPS_NAMED, BELOW,                    true,    true,  false},
    [SOURCE_LEAF]            = {EVERYWHERE,     GROUPS_NAMED, EVERYWHERE,               true,    true,  true},
    [SOURCE_HUB]             = {NO_NODES,       GROUPS_NAMED, NO_NODES,                 true,    true,  true},
    [SOURCE_LEAF_RENAMED]    = {EVERYWHERE,     GROUPS_ALL,   EVERYWHERE,               true,    true,  true},
    [SOURCE_HUB_RENAMED]     = {NO_NODES,       GROUPS_ALL,   NO_NODES,                 false,   true,  true},
    [SOURCE_ROUTE_REROUTED]  = {0,              GROUPS_NAMED, BELOW,                    true,    false, false},
    [SOURCE_LEAF_REROUTED]   = {0,              GROUPS_NAMED, NO_NODES,                 true,    false, false},
    [SOURCE_REFUSED]         = {0,              GROUPS_NAMED, 0,                        true,    false, false},
    [SOURCE_INTAKE]          = {0,              GROUPS_NAMED, EVERYWHERE,               false,   false, false},
    [SOURCE_STORED]          = {THIS_NODE,      GROUPS_NONE,  0,                        false,   false, false},
    [SOURCE_SHARD]           = {TO_HERE,        GROUPS_NONE,  0,                        false,   false, false},
    [SOURCE_SHARD_QUEUE]     = {0,              GROUPS_NAMED, TO_HERE | TO_NEXT_SHARD,  true,    false, false},
    [SOURCE_SHARD_REROUTED]  = {0,              GROUPS_NAMED, TO_HERE | TO_LATER_SHARD, true,    false, false},
    [SOURCE_SHARD_LINKS]     = {TO_NAMED_LINKS, GROUPS_NONE,  0,                        false,   false, false},
    [SOURCE_SHARD_INTAKE]    = {0,              GROUPS_NAMED, TO_HERE,                  true,    false, false},
};
/* clang-format on */
