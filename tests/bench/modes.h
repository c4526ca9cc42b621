/* modes: the measurements of natter-load, one function each.
 *
 * A mode connects, measures, checks that every message arrived, and prints one line of key=value pairs.
 * tests/bench/figures uses these keys. Durations end in their unit.
 *
 * Threads  The main thread. */
#ifndef NATTER_TESTS_BENCH_MODES_H
#define NATTER_TESTS_BENCH_MODES_H

#include "tests/bench/options.h"

/* Publishers and subscribers at full speed (flow.h). */
void mode_flow(const struct load_options *options);

/* The same flow in steps, between which another program can look at the broker. Prints "ready", and then a result for
 * each line of the input: "run MS COUNT" calls flow_run(), and "flood MS COUNT" calls flow_flood(). */
void mode_steps(const struct load_options *options);

/* The same flow before and after LOAD_SUBSCRIPTIONS other subscriptions exist: the remaining share of its rate. */
void mode_beside(const struct load_options *options);

/* The same flow without a user and as LOAD_USER, in turn: the remaining share of its rate. */
void mode_as(const struct load_options *options);

/* The same flow while one of LOAD_SUBS subscribers reads and while it is stopped, in turn. */
void mode_stall(const struct load_options *options);

/* LOAD_PAIRS requesters and responders with LOAD_OUTSTANDING requests each: rate and latency. */
void mode_request(const struct load_options *options);

/* Empty jobs to jobs.empty, which LOAD_SUBS members of the group "workers" finish at once: rate. The broker has a work
 * queue for "jobs.>" with max_in_flight: 100, or is beanstalkd. */
void mode_jobs(const struct load_options *options);

/* LOAD_RATE messages per second to one subscriber: latency. */
void mode_paced(const struct load_options *options);

/* The same in a thread of its own, during another measurement. paced_stop() frees it, and returns a quantile of the
 * latency in nanoseconds. */
struct pace *paced_start(const struct load_options *options);
uint64_t paced_stop(struct pace *pace, unsigned per_mille);

/* LOAD_CONNECTIONS readers at LOAD_WEB_PORT: memory for each, deliveries a second, and the time until all are back when
 * they reconnect at once. They log in with the tokens of the file after "--", if there is one. */
void mode_readers(const struct load_options *options);

/* LOAD_CONNECTIONS NATS clients of the user "reader" subscribe with a wildcard, and get bursts of LOAD_OUTSTANDING
 * messages to new subjects: rate, and the brokers' CPU time for each delivery. */
void mode_fanout(const struct load_options *options);

/* Latency of one account beside each load of attacks.h. The broker knows the users of "run". */
void mode_neighbour(const struct load_options *options);

/* TLS connections one after another: rate, and the broker's CPU time for each. */
void mode_handshake(const struct load_options *options);

/* After "--" come a file and the command of a broker in operator mode. Each line of the file has a user's Ed25519 key
 * (secret and public half, hexadecimal) and its token. LOAD_CONNECTIONS users log in twice, and one more sends
 * LOAD_RATE messages per second: start time, logins a second, latency and memory. The last measurement of memory is
 * LOAD_DURATION_MS after all users have left. */
void mode_logins(const struct load_options *options);

/* The broker's memory for each of LOAD_CONNECTIONS idle connections. */
void mode_idle(const struct load_options *options);

/* The broker's memory for each of LOAD_SUBSCRIPTIONS, on LOAD_CONNECTIONS connections. */
void mode_subscriptions(const struct load_options *options);

/* Time from a new subscription at --far-port to its first message from --port. */
void mode_interest(const struct load_options *options);

/* Makes LOAD_SUBSCRIPTIONS at --far-port and starts the command after "--", a node that listens on --port and
 * joins the other: time from exec until it has all interest. */
void mode_join(const struct load_options *options);

/* Starts the command after "--": time from exec to listening, and its memory then. */
void mode_start(const struct load_options *options);

#endif
