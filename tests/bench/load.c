/* natter-load: a load generator for brokers with the NATS client protocol.
 *
 *     natter-load MODE [options]
 *
 * Prints one line of key=value pairs and exits with 0. If the measurement is invalid, it prints the reason and exits
 * with 1. README.md in this folder describes the measurements. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/system_file.h"
#include "lib/load/fail.h"
#include "tests/bench/modes.h"
#include "tests/bench/options.h"

static const struct {
    const char *name;
    void (*run)(const struct load_options *options);
    const char *help;
} modes[] = {
    {"flow", mode_flow, "publish at full speed: --pubs, --subs, --own, --queue"},
    {"steps", mode_steps, "the same for each line \"run|flood MS COUNT\" of the input: -- PREFIX"},
    {"beside", mode_beside,
     "the same with --subscriptions other subscriptions: remaining share of the rate"},
    {"as", mode_as, "the same without a user and as --user: remaining share of the rate"},
    {"stall", mode_stall, "the same while one of --subs is stopped: remaining rate of the others"},
    {"request", mode_request, "request and reply: --pairs, --outstanding"},
    {"jobs", mode_jobs, "empty jobs through a work queue: --subs, --beanstalkd"},
    {"paced", mode_paced, "latency at --rate messages a second"},
    {"neighbour", mode_neighbour,
     "latency at --rate, while a client of another account attacks the node"},
    {"handshake", mode_handshake, "logins one after another: --tls, --resumed"},
    {"idle", mode_idle, "the broker's memory for each of --connections"},
    {"subscriptions", mode_subscriptions, "the broker's memory for each of --subscriptions"},
    {"readers", mode_readers,
     "--connections browsers: memory, deliveries, reconnecting: -- [FILE OF TOKENS]"},
    {"interest", mode_interest,
     "time from a new subscription to its first message, across two nodes"},
    {"join", mode_join, "time until a joining node knows --subscriptions of another: -- COMMAND"},
    {"start", mode_start, "time from exec to listening, and memory: -- COMMAND"},
};

#define MODE_COUNT (sizeof modes / sizeof modes[0])

static void print_help(void)
{
    printf("natter-load MODE [options]\n\nModes\n");
    for (size_t i = 0; i < MODE_COUNT; i++)
        printf("  %-18s %s\n", modes[i].name, modes[i].help);
    printf("\nOptions (defaults in parentheses)\n");
    load_options_print();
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
            modes[i].run(&options);
            return 0;
        }
    }
    fail("unknown mode \"%s\": see natter-load --help", argv[1]);
}
