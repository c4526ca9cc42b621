#include "cli/commands/bench/bench_result.h"

#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "lib/base/clock.h"
#include "lib/base/text_file.h"
#include "lib/json/read.h"

#include <stdio.h>

/* Smaller differences are not coloured: measurements are never the same. */
#define CHANGE_MIN 0.05
#define STEADY_NS (CLOCK_NS_PER_SEC / 2) /* shorter measurements differ more */
#define CHANGE_TIMES 10                  /* from here on "12 times", not "+1100 %" */

enum unit { COUNT, BYTES, MICROSECONDS };

static const struct quantile {
    const char *member;
    unsigned per_mille;
    const char *label;
} quantiles[] = {
    {"p50", 500, "latency, median"},
    {"p90", 900, "latency, 90 %"},
    {"p99", 990, "latency, 99 %"},
    {"p999", 999, "latency, 99.9 %"},
    {NULL, 0, NULL},
};

static double rate_of(uint64_t count, uint64_t ns)
{
    return ns > 0 ? (double)count * (double)CLOCK_NS_PER_SEC / (double)ns : 0;
}

static json_t *make_document(const struct bench_result *r, const struct load_target *target)
{
    char time[CLOCK_TEXT_SIZE];
    json_t *document = json_object();

    clock_write(clock_wall_ns(), time);
    json_object_set_new(document, "benchmark", json_string(r->benchmark));
    json_object_set_new(document, "time", json_string(time));
    json_object_set_new(document, "server", json_string(target->info.server_name));
    json_object_set_new(document, "version", json_string(target->info.version));
    json_object_set_new(document, "subject", json_string(r->subject));
    json_object_set_new(document, "clients", json_integer(r->clients));
    if (r->payload_bytes > 0)
        json_object_set_new(document, "payload_bytes", json_integer(r->payload_bytes));
    json_object_set_new(document, "messages", json_integer((json_int_t)r->messages));
    json_object_set_new(document, "bytes", json_integer((json_int_t)r->bytes));
    json_object_set_new(document, "seconds", json_real((double)r->ns / (double)CLOCK_NS_PER_SEC));
    json_object_set_new(document, "messages_per_second", json_real(rate_of(r->messages, r->ns)));
    json_object_set_new(document, "bytes_per_second", json_real(rate_of(r->bytes, r->ns)));
    if (r->latency == NULL || r->latency->count == 0)
        return document;
    json_object_set_new(document, "latency_us", json_object());
    for (const struct quantile *q = quantiles; q->member != NULL; q++)
        json_object_set_new(json_object_get(document, "latency_us"), q->member,
                            json_real((double)histogram_quantile(r->latency, q->per_mille) / 1000));
    return document;
}

json_t *bench_result_read(const char *file)
{
    const char *reason;
    TEXT_FILE_AUTO char *text = text_file_read(file, (size_t)1 << 20, TEXT_FILE_ANY, &reason);
    json_t *document = text == NULL ? NULL : json_loads(text, 0, NULL);

    if (text == NULL)
        report_error("--compare: cannot read %s: %s", file, reason);
    else if (!json_is_number(json_object_get(document, "messages_per_second"))) {
        report_error("--compare: %s is not a result of 'natter bench --json'", file);
        json_decref(document);
        document = NULL;
    }
    return document;
}

/* --- as text ---------------------------------------------------------------------------------- */

static struct quantity format(enum unit unit, double value)
{
    if (unit == MICROSECONDS)
        return quantity_latency((uint64_t)(value * 1000));
    return unit == BYTES ? quantity_bytes((uint64_t)value) : quantity_count((uint64_t)value);
}

/* Compares <member> in two objects; <before> may be NULL. */
static void print_row(const char *label, enum unit unit, const char *member, const json_t *current,
                      const json_t *before)
{
    double now = json_read_real(current, member);
    double earlier = json_read_real(before, member);
    double change = earlier > 0 ? now / earlier - 1 : 0;
    const char *colour = "";

    printf("%-18s %14s", label, format(unit, now).text);
    if (earlier > 0) {
        if (change > CHANGE_MIN || change < -CHANGE_MIN)
            colour = output_colour((change > 0) == (unit == MICROSECONDS) ? RED : GREEN);
        printf(" %14s  %s", format(unit, earlier).text, colour);
        if (change < CHANGE_TIMES - 1)
            printf("%+8.1f %%", change * 100);
        else
            printf("%8.0f times", change + 1);
    }
    puts(*colour != '\0' ? PLAIN : "");
}

/* Only results of the same benchmark can be compared. */
static void note_differences(const json_t *now, const json_t *earlier)
{
    static const char *const members[] = {"benchmark", "clients", "payload_bytes"};

    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        const json_t *a = json_object_get(now, members[i]);
        const json_t *b = json_object_get(earlier, members[i]);

        if (a != NULL && b != NULL && !json_equal(a, b))
            report_notice("the earlier result has a different value for \"%s\"", members[i]);
    }
}

static void print_text(const struct bench_result *r, const json_t *document, const json_t *earlier)
{
    const json_t *latency = json_object_get(document, "latency_us");
    char rate[32];

    snprintf(rate, sizeof rate, "%ss/s", r->noun);
    printf("%s %s %s%s, %s, in %.2f seconds\n\n", r->verb, quantity_count(r->messages).text,
           r->noun, REPORT_PLURAL(r->messages), quantity_bytes(r->bytes).text,
           (double)r->ns / (double)CLOCK_NS_PER_SEC);
    if (earlier != NULL)
        printf("%-18s %14s %14s %10s\n", "", "NOW", "EARLIER", "CHANGE");
    print_row(rate, COUNT, "messages_per_second", document, earlier);
    print_row("data/s", BYTES, "bytes_per_second", document, earlier);
    for (const struct quantile *q = quantiles; latency != NULL && q->member != NULL; q++)
        print_row(q->label, MICROSECONDS, q->member, latency,
                  json_object_get(earlier, "latency_us"));
}

void bench_result_print(const struct bench_result *result, const struct load_target *target,
                        const json_t *earlier)
{
    json_auto_t *document = make_document(result, target);

    note_differences(document, earlier);
    if (result->ns < STEADY_NS)
        report_notice("the run was short; --duration 10s gives a steadier result");
    if (!output_if_json(document))
        print_text(result, document, earlier);
}
