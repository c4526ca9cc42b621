/* Commands that other threads post to a worker. */
#include "tests/unit/runtime/running_node.h"

#include "lib/base/clock.h"

#define COMMANDS 100

struct slow_command {
    struct command command; /* first */
    unsigned number;
};

static unsigned done;
static bool is_in_order = true;
static sem_t all_done;

/* Takes longer than a worker runs commands in one turn. */
static void run_slowly(struct worker *worker, struct command *command)
{
    uint64_t end_ns = clock_now_ns() + CLOCK_NS_A_MS / 2;

    (void)worker;
    while (clock_now_ns() < end_ns)
        continue;
    is_in_order = is_in_order && ((struct slow_command *)command)->number == done;
    if (++done == COMMANDS)
        sem_post(&all_done);
}

Test(worker, runs_all_commands_in_order_however_long_they_take, .timeout = 300)
{
    static struct slow_command commands[COMMANDS];

    sem_init(&all_done, 0, 0);
    start_node();
    for (unsigned i = 0; i < COMMANDS; i++) {
        commands[i] = (struct slow_command){.command.run = run_slowly, .number = i};
        worker_post(&node.workers[1], &commands[i].command);
    }
    wait_until(&all_done);
    cr_expect(is_in_order);
    stop_node();
}
