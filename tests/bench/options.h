/* options: the command line of natter-load, the same for every mode.
 *
 * The table in options.c has the name, default and help of each option.
 *
 * Threads  Any, once parsed. */
#ifndef NATTER_TESTS_BENCH_OPTIONS_H
#define NATTER_TESTS_BENCH_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "cli/load/broker.h"
#include "cli/load/flow.h"

enum load_number {
    LOAD_PORT,          /* the broker's port on 127.0.0.1 */
    LOAD_PID,           /* the broker's pid, to measure CPU time and memory */
    LOAD_FAR_PORT,      /* a second node, for subscribers and responders; 0: none */
    LOAD_FAR_PID,       /* the second node's pid, whose CPU time is added */
    LOAD_LOOKUP_PORT,   /* HTTP port of the nodes' lookup daemon; 0: none */
    LOAD_WEB_PORT,      /* the broker's port for HTTP and WebSocket */
    LOAD_READER,        /* enum load_reader */
    LOAD_PROTOCOL,      /* enum protocol_number, for the modes flow and idle */
    LOAD_PUBS,          /* publishers */
    LOAD_SUBS,          /* subscribers */
    LOAD_SIDS,          /* distinct sids among the subscribers */
    LOAD_SIZE,          /* payload in bytes */
    LOAD_DURATION_MS,   /* how long to publish */
    LOAD_WARMUP_MS,     /* not measured, before LOAD_DURATION_MS */
    LOAD_COUNT,         /* number of messages; 0: use LOAD_DURATION_MS */
    LOAD_PAIRS,         /* of a requester and a responder */
    LOAD_OUTSTANDING,   /* open requests of each pair; messages of a burst */
    LOAD_RATE,          /* messages per second */
    LOAD_CONNECTIONS,   /* connections to open */
    LOAD_SUBSCRIPTIONS, /* subscriptions to make */
    LOAD_ROUNDS,        /* of a comparison within one mode */
    LOAD_SUBJECTS,      /* each message goes to a random one of so many subjects; 0: see LOAD_OWN */
    LOAD_ATTACK,        /* the only attack of the mode neighbour; 0: all */
    LOAD_LIMIT_MS,      /* longest node time that the mode neighbour accepts; 0: any */
    LOAD_OWN, /* each subject has its own subscriber; without LOAD_SUBJECTS, its own publisher, too */
    LOAD_QUEUE,      /* the subscribers are one queue group */
    LOAD_PACED,      /* a flow keeps to LOAD_RATE */
    LOAD_TLS,        /* enum tls_suite of all connections */
    LOAD_USER,       /* log in as bench1, bench2, ...; 0: without a user */
    LOAD_RESUMED,    /* resume the first TLS session */
    LOAD_RELAY,      /* the broker is natter-relay */
    LOAD_BEANSTALKD, /* the broker is beanstalkd */
    LOAD_NUMBERS
};

enum load_reader { READER_EVENTS, READER_WEBSOCKET, READER_NCHAN, READER_NATS };

struct load_options {
    uint64_t numbers[LOAD_NUMBERS];
    struct load_broker broker; /* for publishers and requesters */
    struct load_broker far;    /* for subscribers and responders; usually the same */
    char **command;            /* after "--", for modes that start a server; NULL-terminated */
};

/* Whether messages cross a route, from <broker> to <far>. */
static inline bool load_is_across(const struct load_options *options)
{
    return options->numbers[LOAD_FAR_PORT] != 0;
}

/* Makes connections to <broker> log in as bench<user>; 0: without a user. */
void load_log_in(struct load_broker *broker, unsigned user);

/* Opens a flow according to LOAD_PUBS, LOAD_SUBS, LOAD_SIZE and so on. A word after "--" is its prefix. */
struct flow *load_open_flow(const struct load_options *options);

/* Parses the arguments after the mode. Exits with a message if they are wrong. */
void load_options_parse(struct load_options *options, int argc, char **argv);

/* Prints one line for each option. */
void load_options_print(void);

#endif
