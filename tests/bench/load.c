/* natter-load: a load generator for brokers with the NATS client protocol, and those of protocols.h.
 *
 *     natter-load MODE [options]
 *
 * Prints one line of key=value pairs and exits with 0. If the measurement is invalid, it prints the reason and exits
 * with 1. README.md in this directory describes the measurements. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "cli/load/fail.h"
#include "lib/base/system_file.h"
#include "tests/bench/modes.h"
#include "tests/bench/options.h"
#include "tests/bench/sharing.h"

static const struct {
    const char *name;
    void (*run)(const struct load_options *options);
    bool needs_own_processor; /* its figures are wrong if it shares one with the broker */
    const char *help;
} modes[] = {
    {"flow", mode_flow, true, "publish at full speed: --pubs, --subs, --sids, --own, --queue"},
    {"steps", mode_steps, false,
     "the same for each line \"run|flood MS COUNT\" of the input: -- PREFIX"},
    {"beside", mode_beside, true,
     "the same with --subscriptions other subscriptions: remaining share of the rate"},
    {"as", mode_as, true, "the same without a user and as --user: remaining share of the rate"},
    {"stall", mode_stall, true,
     "the same while one of --subs is stopped: remaining rate of the others"},
    {"request", mode_request, false, "request and reply: --pairs, --outstanding"},
    {"jobs", mode_jobs, false, "empty jobs through a work queue: --subs, --beanstalkd"},
    {"paced", mode_paced, true, "latency at --rate messages per second"},
    {"neighbour", mode_neighbour, false,
     "latency at --rate, beside a busy account or unauthenticated clients"},
    {"handshake", mode_handshake, false, "logins one after another: --tls, --resumed"},
    {"logins", mode_logins, false,
     "--connections users of operator mode log in: -- FILE OF USERS, COMMAND"},
    {"idle", mode_idle, false, "the broker's memory for each of --connections"},
    {"subscriptions", mode_subscriptions, false, "the broker's memory for each of --subscriptions"},
    {"readers", mode_readers, false,
     "--connections browsers: memory, deliveries, reconnecting: -- [FILE OF OPENINGS]"},
    {"fanout", mode_fanout, false,
     "--connections subscribers get bursts to --outstanding new subjects"},
    {"interest", mode_interest, false,
     "time from a new subscription to its first message, across two nodes"},
    {"join", mode_join, false,
     "time until a joining node knows --subscriptions of another: -- COMMAND"},
    {"start", mode_start, false, "time from exec to listening, and memory: -- COMMAND"},
};

#define SHARED_MAX 0.3 /* of the broker's CPU time */
#define MODE_COUNT (sizeof modes / sizeof modes[0])

static void print_help(void)
{
    printf("natter-load MODE [options]\n\nModes\n");
    for (size_t i = 0; i < MODE_COUNT; i++)
        printf("  %-18s %s\n", modes[i].name, modes[i].help);
    printf("\nOptions (defaults in parentheses)\n");
    load_options_print();
}

/* tests/bench/run looks for the warning. */
static void run_mode(size_t mode, const struct load_options *options)
{
    struct sharing *sharing = modes[mode].needs_own_processor ? sharing_start(options) : NULL;
    double shared;

    modes[mode].run(options);
    shared = sharing != NULL ? sharing_stop(sharing) : 0;
    if (shared > SHARED_MAX)
        fprintf(stderr, "broker and load generator shared one processor for %.0f %% of the work\n",
                100 * shared);
}

int main(int argc, char **argv)
{
    struct load_options options;

    if (!system_file_open_standard())
        fail("cannot open /dev/null");
    if (argc < 2 || strcmp(argv[1], "--help") == 0) {
        print_help();
        return argc < 2 ? 2 : 0;
    }
    signal(SIGPIPE, SIG_IGN);
    system_file_raise_limit();
    for (size_t i = 0; i < MODE_COUNT; i++) {
        if (strcmp(argv[1], modes[i].name) == 0) {
            load_options_parse(&options, argc - 1, argv + 1);
            run_mode(i, &options);
            return 0;
        }
    }
    fail("unknown mode \"%s\": see natter-load --help", argv[1]);
}
