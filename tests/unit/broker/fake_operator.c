#include "tests/unit/broker/fake_operator.h"

#include "node/broker/operator/loaded_accounts.h"
#include "tests/unit/broker/fixture.h"

#include <assert.h>
#include <limits.h>

#define TASKS_MAX 1024

const struct resolver_callbacks *fake_operator_resolver;

static struct loaded_accounts loaded;
static struct task *tasks[TASKS_MAX]; /* all are for the home shard */
static unsigned tasks_sent, tasks_done;

static void queue_task(void *arg, struct shard *from, struct task *task, unsigned to)
{
    (void)arg, (void)from;
    assert(to == SHARD_HOME && tasks_sent - tasks_done < TASKS_MAX);
    tasks[tasks_sent++ % TASKS_MAX] = task;
}

void run_tasks(unsigned count)
{
    while (count-- > 0 && tasks_done < tasks_sent) {
        struct task *task = tasks[tasks_done++ % TASKS_MAX];

        if (task->work != NULL && !task->is_abandoned)
            task->work(task);
        task->done(task, fixture.shards[SHARD_HOME]);
    }
    pass(0.001);
}

void fake_operator_carry(void)
{
    for (unsigned count = tasks_sent - tasks_done; count > 0; count--) {
        struct task *task = tasks[tasks_done++ % TASKS_MAX];

        if (task->work == NULL)
            task->done(task, fixture.shards[SHARD_HOME]);
        else
            tasks[tasks_sent++ % TASKS_MAX] = task;
    }
}

static void visit_shards(void *arg, void (*visit)(void *context, struct shard *shard),
                         void *context)
{
    (void)arg;
    for (unsigned i = 0; i < fixture.shard_count; i++)
        visit(context, fixture.shards[i]);
}

static void keep_closing(struct peer *p)
{
    (void)p; /* the test reads its error */
}

void fake_operator_open(void)
{
    struct loaded_callbacks callbacks = {.visit_shards = visit_shards,
                                         .free_closing = keep_closing,
                                         .resolver = fake_operator_resolver};
    bool is_open;

    fixture.shards[SHARD_HOME]->password_verifier = (struct verify_callbacks){.send = queue_task};
    is_open = loaded_accounts_open(&loaded, fixture.shards[SHARD_HOME], &callbacks);
    assert(is_open);
}

void fake_operator_close(void)
{
    run_tasks(UINT_MAX);
    loaded_accounts_stop(&loaded);
    fixture_close();
    loaded_accounts_fini(&loaded);
    loaded = (struct loaded_accounts){0};
}
