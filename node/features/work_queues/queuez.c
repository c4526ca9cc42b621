/* /queuez and the metrics of work queues: this node's part of each queue. Only in natter. */
#include "lib/base/clock.h"
#include "lib/base/metrics.h"
#include "lib/json/doc.h"
#include "node/features/work_queues/work_queues.h"

#include <stddef.h>

static uint64_t count_lost(const struct work_queue_stats *stats)
{
    uint64_t sum = 0;

    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++)
        sum += stats->lost[reason];
    return sum;
}

/* --- the endpoint ------------------------------------------------------------------------------ */

#define VARZ_QUEUES_MAX 32
#define FIELD(name, put) {#name, put, offsetof(struct work_queue_stats, name)}

static const struct doc_field fields[] = {
    FIELD(subject, doc_str_at),   FIELD(group, doc_str_at),     FIELD(is_owner, doc_flag_at),
    FIELD(depth, doc_u64_at),     FIELD(bytes, doc_u64_at),     FIELD(in_flight, doc_u64_at),
    FIELD(workers, doc_u64_at),   FIELD(received, doc_u64_at),  FIELD(handed_over, doc_u64_at),
    FIELD(finished, doc_u64_at),  FIELD(timed_out, doc_u64_at), FIELD(perhaps_lost, doc_u64_at),
    FIELD(abandoned, doc_u64_at),
};

static void put_queue(const struct work_queue_stats *stats, void *doc)
{
    doc_open(doc, NULL, '{');
    doc_str(doc, "account", stats->account);
    doc_fields(doc, fields, sizeof fields / sizeof fields[0], stats);
    doc_number(doc, "oldest_ms", stats->oldest_ns / CLOCK_NS_PER_MS);
    doc_number(doc, "lost", count_lost(stats));
    if (count_lost(stats) > 0)
        doc_number(doc, "last_lost_ms", stats->loss_age_ns / CLOCK_NS_PER_MS);
    if (stats->trouble != nullptr)
        doc_str(doc, "trouble", stats->trouble);
    doc_open(doc, "lost_by_reason", '{');
    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        if (stats->lost[reason] > 0)
            doc_number(doc, loss_name(reason), stats->lost[reason]);
    }
    doc_close(doc, '}');
    doc_close(doc, '}');
}

void queuez_put_rows(struct account *account, struct doc *doc)
{
    work_queues_list_account(account, put_queue, doc);
}

struct extract {
    struct doc *doc;
    /* The queues seen so far without [0] and with [1] waiting jobs. /varz lists VARZ_QUEUES_MAX of each kind, so empty
     * queues cannot crowd out the others. */
    unsigned counts[2];
};

static void put_first_queues(const struct work_queue_stats *stats, void *arg)
{
    struct extract *extract = arg;

    if (extract->counts[stats->depth > 0]++ < VARZ_QUEUES_MAX)
        put_queue(stats, extract->doc);
}

void queuez_put_extract(const struct shard *home, struct doc *doc)
{
    doc_open(doc, QUEUEZ_LIST, '[');
    work_queues_list(home, put_first_queues, &(struct extract){.doc = doc});
    doc_close(doc, ']');
}

/* --- metrics ----------------------------------------------------------------------------------- */

#define AT(field) offsetof(struct work_queue_stats, field)
#define METRIC(name, type, field, help) {"natter_work_queue_" name, type, help, AT(field)}

static const struct metric metrics[] = {
    METRIC("owner", "gauge", is_owner, "1 if this node owns the work queue."),
    METRIC("depth", "gauge", depth, "Jobs waiting on this node."),
    METRIC("bytes", "gauge", bytes, "Memory used by waiting jobs."),
    METRIC("oldest_seconds", "gauge", oldest_ns, "Age of the oldest waiting job."),
    METRIC("in_flight", "gauge", in_flight, "Jobs in progress at this node's workers."),
    METRIC("abandoned", "gauge", abandoned, "Jobs that disconnected workers may still be running."),
    METRIC("workers", "gauge", workers, "Workers that are connected to this node."),
    METRIC("received_total", "counter", received, "Jobs that have entered the queue."),
    METRIC("finished_total", "counter", finished, "Jobs whose worker has responded."),
    METRIC("timed_out_total", "counter", timed_out, "Jobs without a response within max_work."),
    METRIC("lost_total", "counter", lost, "Jobs that were lost."),
    METRIC("perhaps_lost_total", "counter", perhaps_lost, "Jobs in transit to a lost node."),
};

struct series {
    const struct metric *metric;
    struct buffer *out;
};

/* All labels come from the configuration, so clients cannot add series. */
static void put_sample(const struct work_queue_stats *stats, void *arg)
{
    const struct series *series = arg;
    size_t offset = series->metric->offset;
    struct buffer *out = series->out;

    buffer_put_str(out, series->metric->name);
    metrics_put_label(out, "{account=", stats->account);
    metrics_put_label(out, ",subject=", stats->subject);
    metrics_put_label(out, ",group=", stats->group);
    if (offset == AT(is_owner))
        buffer_printf(out, "} %d\n", stats->is_owner);
    else if (offset == AT(oldest_ns))
        buffer_printf(out, "} %g\n", (double)stats->oldest_ns / 1e9);
    else if (offset == AT(lost))
        buffer_printf(out, "} %llu\n", (unsigned long long)count_lost(stats));
    else
        buffer_printf(out, "} %llu\n", (unsigned long long)metrics_read(series->metric, stats));
}

bool queuez_put_metric(size_t index, struct account *account, struct buffer *out)
{
    if (index == sizeof metrics / sizeof metrics[0])
        return false;
    if (account == NULL)
        metrics_put_head(out, metrics[index].name, metrics[index].type, metrics[index].help);
    else
        work_queues_list_account(account, put_sample, &(struct series){&metrics[index], out});
    return true;
}
