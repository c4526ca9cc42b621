/* natter-sim: simulates whole clusters in one process, one for each seed. */
#include "lib/base/random.h"
#include "tests/sim/figure.h"
#include "tests/sim/hold_workload.h"
#include "tests/sim/job_workload.h"
#include "tests/sim/key_workload.h"
#include "tests/sim/leaf_figure.h"
#include "tests/sim/lookupd_figure.h"
#include "tests/sim/mutation.h"
#include "tests/sim/sim.h"
#include "tests/sim/value_workload.h"

#include <getopt.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

struct kind {
    const char *option; /* with a blank before it */
    void (*run)(const struct workload *workload, struct workload_report *report);
    uint64_t fixed_seeds; /* the fixed set: seeds 1 to this one */
};

static const struct kind ordinary = {"", workload_run, 240};
static const struct kind last_values = {" --last-values", value_workload_run, 60};
static const struct kind work_queues = {" --work-queues", job_workload_run, 140};
static const struct kind keys = {" --keys", key_workload_run, 60};
static const struct kind holds = {" --holds", hold_workload_run, 60};

struct arguments {
    const char *program;
    const struct kind *kind;
    uint64_t first;
    uint64_t count;
    unsigned part; /* run only seeds with index % parts == part */
    unsigned parts;
    unsigned nodes;
    uint64_t subscriptions;
    bool is_traced;
    bool is_fixed;
    bool is_restart_figure;
    bool is_lookupd_figure;
    bool is_leaf_figure;
};

static const char usage[] =
    "usage: natter-sim [OPTIONS]\n"
    "\n"
    "Simulates clusters in virtual time, one for each seed. Stops at the first failure.\n"
    "\n"
    "  --fixed             the fixed seeds that the tests use (default: 20 new seeds)\n"
    "  --part K/N          only part K of N of the seeds\n"
    "  --seeds N           this many new seeds\n"
    "  --seed S            only this seed\n"
    "  --nodes N           number of nodes (default: depends on the seed)\n"
    "  --last-values       play last values instead of ordinary messages\n"
    "  --work-queues       play the jobs of a work queue instead\n"
    "  --keys              play a queue group with keys instead\n"
    "  --holds             play receivers that fall behind instead\n"
    "  --trace             print all events as they happen\n"
    "  --mutation NAME     add a deliberate bug (natter-sim-mutated only)\n"
    "  --restart-figure    measure how long interest takes to recover after a node restarts\n"
    "  --subscriptions N   for --restart-figure: of all nodes together (default: 100000)\n"
    "  --lookupd-figure    measure a lookup daemon with many nodes and subjects\n"
    "  --leaf-figure       measure what a hub sends to many leaf nodes\n";

static uint64_t parse_number(const char *text)
{
    char *end;
    unsigned long long value = strtoull(text, &end, 10);

    if (*text == '\0' || *end != '\0') {
        fprintf(stderr, "natter-sim: \"%s\" is not a number\n", text);
        exit(2);
    }
    return value;
}

static void read_part(struct arguments *args, const char *text)
{
    if (sscanf(text, "%u/%u", &args->part, &args->parts) != 2 || args->parts == 0) {
        fprintf(stderr, "natter-sim: --part takes K/N\n");
        exit(2);
    }
}

static uint64_t fresh_seed(void)
{
    uint64_t seed = 0;

    if (!random_secure(&seed, sizeof seed))
        seed = (uint64_t)time(NULL);
    return seed >> 24; /* short enough to type */
}

static void choose_mutation(const char *name)
{
    if (mutation_choose(name))
        return;
    fprintf(stderr, "natter-sim: this build has no mutation %s\n", name);
    exit(2);
}

static void choose_seeds(struct arguments *args, uint64_t first, uint64_t count)
{
    args->first = first;
    args->count = count;
}

static void apply_option(struct arguments *args, int option, const char *value)
{
    switch (option) {
    case 'f':
        args->is_fixed = true;
        break;
    case 'v':
        args->kind = &last_values;
        break;
    case 'w':
        args->kind = &work_queues;
        break;
    case 'k':
        args->kind = &keys;
        break;
    case 'o':
        args->kind = &holds;
        break;
    case 'p':
        read_part(args, value);
        break;
    case 'n':
        args->count = parse_number(value);
        break;
    case 's':
        choose_seeds(args, parse_number(value), 1);
        break;
    case 'N':
        args->nodes = (unsigned)parse_number(value);
        break;
    case 't':
        args->is_traced = true;
        break;
    case 'm':
        choose_mutation(value);
        break;
    case 'r':
        args->is_restart_figure = true;
        break;
    case 'l':
        args->is_lookupd_figure = true;
        break;
    case 'L':
        args->is_leaf_figure = true;
        break;
    case 'S':
        args->subscriptions = parse_number(value);
        break;
    default:
        fputs(usage, option == 'h' ? stdout : stderr);
        exit(option == 'h' ? 0 : 2);
    }
}

static struct arguments read_arguments(int argc, char **argv)
{
    static const struct option options[] = {{"fixed", no_argument, NULL, 'f'},
                                            {"part", required_argument, NULL, 'p'},
                                            {"seeds", required_argument, NULL, 'n'},
                                            {"seed", required_argument, NULL, 's'},
                                            {"nodes", required_argument, NULL, 'N'},
                                            {"last-values", no_argument, NULL, 'v'},
                                            {"trace", no_argument, NULL, 't'},
                                            {"mutation", required_argument, NULL, 'm'},
                                            {"restart-figure", no_argument, NULL, 'r'},
                                            {"lookupd-figure", no_argument, NULL, 'l'},
                                            {"leaf-figure", no_argument, NULL, 'L'},
                                            {"subscriptions", required_argument, NULL, 'S'},
                                            {"work-queues", no_argument, NULL, 'w'},
                                            {"keys", no_argument, NULL, 'k'},
                                            {"holds", no_argument, NULL, 'o'},
                                            {"help", no_argument, NULL, 'h'},
                                            {NULL, 0, NULL, 0}};
    struct arguments args = {.program = argv[0],
                             .kind = &ordinary,
                             .first = fresh_seed(),
                             .count = 20,
                             .parts = 1,
                             .subscriptions = 100000};
    int option;

    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1)
        apply_option(&args, option, optarg);
    if (args.is_fixed)
        choose_seeds(&args, 1, args.kind->fixed_seeds);
    if (args.nodes == 1 || args.nodes > SIM_HOSTS_MAX) {
        fprintf(stderr, "natter-sim: --nodes takes 2 to %d\n", SIM_HOSTS_MAX);
        exit(2);
    }
    return args;
}

struct sums {
    unsigned runs;
    uint64_t nodes;
    double virtual_seconds;
    double formed_seconds_max;
    double healed_seconds_max;
    uint64_t published;
    uint64_t received;
    uint64_t lost;
    uint64_t evicted;
    uint64_t failed_allocations;
};

static void run_seed(const struct arguments *args, uint64_t seed, struct sums *sums)
{
    struct workload_report report;
    char nodes[32] = "";
    char replay[512];
    struct workload workload = {
        .seed = seed, .nodes = args->nodes, .is_live = args->is_traced, .replay = replay};

    if (args->nodes != 0)
        snprintf(nodes, sizeof nodes, " --nodes %u", args->nodes);
    snprintf(replay, sizeof replay, "%s%s --seed %llu%s%s%s --trace", args->program,
             args->kind->option, (unsigned long long)seed, nodes,
             mutation_chosen() == NULL ? "" : " --mutation ",
             mutation_chosen() == NULL ? "" : mutation_chosen());
    args->kind->run(&workload, &report);
    sums->runs++;
    sums->nodes += report.nodes;
    sums->virtual_seconds += report.virtual_seconds;
    sums->published += report.published;
    sums->received += report.received;
    sums->lost += report.lost;
    sums->evicted += report.evicted;
    sums->failed_allocations += report.failed_allocations;
    if (report.formed_seconds > sums->formed_seconds_max)
        sums->formed_seconds_max = report.formed_seconds;
    if (report.healed_seconds > sums->healed_seconds_max)
        sums->healed_seconds_max = report.healed_seconds;
    if (args->count == 1)
        printf("seed %llu: %u nodes, formed in %.3f s, healed in %.3f s, %llu steps\n",
               (unsigned long long)seed, report.nodes, report.formed_seconds, report.healed_seconds,
               (unsigned long long)report.steps);
}

int main(int argc, char **argv)
{
    struct arguments args = read_arguments(argc, argv);
    struct sums sums = {0};

    mallopt(M_MXFAST,
            0); /* hundreds of nodes in one heap: merging fastbins would take much of the time */
    if (args.is_leaf_figure) {
        figure_leafs();
        return 0;
    }
    if (args.is_lookupd_figure) {
        figure_lookupd();
        return 0;
    }
    if (args.is_restart_figure) {
        figure_restart(args.nodes == 0 ? 64 : args.nodes, args.subscriptions);
        return 0;
    }
    printf("seeds %llu to %llu\n", (unsigned long long)args.first,
           (unsigned long long)(args.first + args.count - 1));
    fflush(stdout);
    for (uint64_t i = 0; i < args.count; i++) {
        if (i % args.parts == args.part)
            run_seed(&args, args.first + i, &sums);
    }
    printf("%u runs passed: %llu nodes, %.0f s of virtual time; %llu messages published, %llu "
           "received, %llu lost to faults; formed in %.1f s and healed in %.1f s at most\n",
           sums.runs, (unsigned long long)sums.nodes, sums.virtual_seconds,
           (unsigned long long)sums.published, (unsigned long long)sums.received,
           (unsigned long long)sums.lost, sums.formed_seconds_max, sums.healed_seconds_max);
    if (args.kind == &last_values)
        printf("%llu messages evicted, %llu allocations failed\n", (unsigned long long)sums.evicted,
               (unsigned long long)sums.failed_allocations);
    return 0;
}
