#include "node/broker/work_queue/work_queues.h"

void work_queues_list(const struct shard *home, work_queue_visit_fn *visit, void *arg)
{
    (void)home, (void)visit, (void)arg;
}
