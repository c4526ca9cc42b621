/* value_workload: one run of the simulation with last values, determined by its seed.
 * value_oracle.h and history_oracle.h check it.
 *
 * 3 to 6 nodes keep the values of two accounts. In half of the runs their wall clocks are wrong by up to two minutes.
 * Sometimes one of them lacks the option, like a nats-server.
 * Clients publish, delete and subscribe all the time. Each run has four phases, chosen at random. After
 * each, all nodes must soon have the same values and history messages. At the end, presence must be right.
 *
 *     faults     as in workload.h
 *     partition  Clients on both sides publish to the same subjects: the last one wins. If they do so at the same
 *                moment, any one wins. Sometimes the lines are slow when the partition ends.
 *     backlog    The line between two nodes is slow and full, while nodes restart or reload. Sometimes the publisher's
 *                node crashes.
 *     burst      A reload adds the option on one node while another one receives many messages.
 *     crash      A node crashes, and its last messages have reached only some of the others.
 *     pause      A node is paused until its routes have closed, and then reads old messages.
 *     calm       Nothing is broken, and a node joins. No message may be missing.
 *     rolling    The nodes restart one after another, sometimes after a long idle time. No history may be lost.
 *
 * One of two phases ends the run. Each fails if it has had no effect.
 *
 *     full           The stores reach the limit of the node's memory, of their accounts or of their rules. Then one
 *                    node pauses or restarts, and has to catch up.
 *     out of memory  Allocations fail at one node, for a few seconds at a time.
 *
 * Every third run has a tree of leaf nodes instead, and one account. Its connections are cut, slow and full, and its
 * nodes restart, crash and pause. Their clocks differ by less than a minute. Only last values and presence must agree.
 *
 *     top      A === B
 *              |     |
 *     middle   C === D
 *              |     |
 *     bottom   E     F
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_VALUE_WORKLOAD_H
#define NATTER_TESTS_SIM_VALUE_WORKLOAD_H

#include "tests/sim/workload.h"

/* Ignores workload->nodes. <healed_seconds> is the longest time from a full mesh to equal values. */
void value_workload_run(const struct workload *workload, struct workload_report *report);

#endif
