#include "tests/unit/broker/fake_operator.h"

#include "node/features/operator/loaded_accounts.h"
#include "tests/unit/broker/fixture.h"

#include <assert.h>
#include <limits.h>

#define TASKS_MAX 1024

static struct task *tasks[TASKS_MAX]; /* all are for the home shard */
static unsigned tasks_sent, tasks_done;

static void queue_task(struct shard *from, struct task *task, unsigned to)
{
    (void)from;
    assert(to == SHARD_HOME && tasks_sent - tasks_done < TASKS_MAX);
    tasks[tasks_sent++ % TASKS_MAX] = task;
}

void run_tasks(unsigned count)
{
    while (count-- > 0 && tasks_done < tasks_sent) {
        struct task *task = tasks[tasks_done++ % TASKS_MAX];

        task->done(task, fixture.shards[SHARD_HOME]);
    }
    pass(0.001);
}

void fake_operator_open(void)
{
    bool is_open;

    fixture.shards[SHARD_HOME]->callbacks.post = queue_task;
    is_open = loaded_accounts_open(fixture.shards[SHARD_HOME]);
    assert(is_open);
}

void fake_operator_close(void)
{
    run_tasks(UINT_MAX);
    fixture_close();
}
