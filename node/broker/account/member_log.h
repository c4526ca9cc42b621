/* member_log: the latest members that have joined or left the queue groups of an account.
 *
 * A shard that builds a plan visits every member of a group, although a message goes to only one. The log lets it
 * apply just the changes instead: see delivery/plan_patch.c. A change need not be logged, since plans are then rebuilt.
 *
 * Ownership  The account owns its log.
 * Threads    Under the account's lock.
 * Memory     4 KiB, for an account that has queue members and at least MEMBER_LOG_LENGTH subscriptions. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_MEMBER_LOG_H
#define NATTER_NODE_BROKER_ACCOUNT_MEMBER_LOG_H

#include <stdint.h>

struct account;
struct subscription;

constexpr uint32_t MEMBER_LOG_LENGTH = 128;

/* A client's subscription has been added or removed, or another node has announced a new number of members. */
struct member_change {
    uint64_t group;           /* member_log_group() */
    struct subscription *sub; /* it may have been freed since */
    uint64_t route_cid;       /* 0: <sub> belongs to a client */
    int32_t members;          /* the difference */
    uint8_t shard;            /* of that client */
};

struct member_log {
    uint64_t count;                                  /* of all changes so far */
    struct member_change changes[MEMBER_LOG_LENGTH]; /* a ring */
};

/* Identifies the pattern and the queue group of <sub>. Peers cannot predict the result. */
uint64_t member_log_group(const struct subscription *sub);

/* Logs a change of a queue member, and sets change.group. The member must not be silent, and must receive all subjects
 * of its pattern. Call it after the change, before the account is unlocked. */
void member_log_add(struct account *account, struct member_change change);

#endif
