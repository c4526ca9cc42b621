#include "cli/commands/bench/bench_result.h"

#include "cli/base/quantity.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "lib/base/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define GREEN "\033[32m"
#define RED "\033[31m"
#define PLAIN "\033[0m"

/* Smaller differences are not coloured: measurements are never the same. */
#define CHANGE_MIN 0.05
#define STEADY_NS (CLOCK_NS_A_SECOND / 2) /* shorter measurements differ more */
#define CHANGE_TIMES 10                   /* from here on "12 times", not "+1100 %" */

/* X(member, per mille, label) */
#define QUANTILES(X)                                                                               \
    X("p50", 500, "latency, median")                                                               \
    X("p90", 900, "latency, 90 %")                                                                 \
    X("p99", 990, "latency, 99 %")                                                                 \
    X("p999", 999, "latency, 99.9 %")

static double rate_of(uint64_t count, uint64_t ns)
{
    return ns > 0 ? (double)count * (double)CLOCK_NS_A_SECOND / (double)ns : 0;
}

static json_t *make_latency(const struct histogram *latency)
{
    json_t *object = json_object();

#define SET_QUANTILE(member, per_mille, label)                                                     \
    json_object_set_new(object, member,                                                            \
                        json_real((double)histogram_quantile(latency, per_mille) / 1000));
    QUANTILES(SET_QUANTILE)
#undef SET_QUANTILE
    return object;
}

static json_t *make_document(const struct bench_result *r, const struct load_target *target)
{
    char time[CLOCK_TEXT_SIZE];
    json_t *document = json_object();

    clock_write(clock_wall_ns(), time);
    json_object_set_new(document, "benchmark", json_string(r->benchmark));
    json_object_set_new(document, "time", json_string(time));
    json_object_set_new(document, "server", json_string(target->server_name));
    json_object_set_new(document, "version", json_string(target->server_version));
    json_object_set_new(document, "subject", json_string(r->subject));
    json_object_set_new(document, "clients", json_integer(r->clients));
    if (r->payload_bytes > 0)
        json_object_set_new(document, "payload_bytes", json_integer(r->payload_bytes));
    json_object_set_new(document, "messages", json_integer((json_int_t)r->messages));
    json_object_set_new(document, "bytes", json_integer((json_int_t)r->bytes));
    json_object_set_new(document, "seconds", json_real((double)r->ns / (double)CLOCK_NS_A_SECOND));
    json_object_set_new(document, "messages_per_second", json_real(rate_of(r->messages, r->ns)));
    json_object_set_new(document, "bytes_per_second", json_real(rate_of(r->bytes, r->ns)));
    if (r->latency != NULL && r->latency->count > 0)
        json_object_set_new(document, "latency_us", make_latency(r->latency));
    return document;
}

json_t *bench_result_read(const char *file)
{
    json_error_t error;
    json_t *document = json_load_file(file, 0, &error);

    if (document == NULL && error.line < 1)
        report_error("--compare: cannot read %s: %s", file, strerror(errno));
    else if (!json_is_number(json_object_get(document, "messages_per_second"))) {
        report_error("--compare: %s is not a result of 'natter bench --json'", file);
        json_decref(document);
        document = NULL;
    }
    return document;
}

/* --- for people ------------------------------------------------------------------------------- */

static void write_count(char out[QUANTITY_SIZE], double value)
{
    quantity_write_count(out, (uint64_t)value);
}

static void write_bytes(char out[QUANTITY_SIZE], double value)
{
    quantity_write_bytes(out, (uint64_t)value);
}

static void write_us(char out[QUANTITY_SIZE], double value)
{
    quantity_write_latency(out, (uint64_t)(value * 1000));
}

struct row {
    const char *label;
    const json_t *now;
    const json_t *earlier; /* NULL: unknown */
    void (*write)(char out[QUANTITY_SIZE], double value);
    bool is_cost; /* less is better */
};

static void print_row(const struct row *row)
{
    char text[QUANTITY_SIZE];
    double now = json_number_value(row->now);
    double earlier = json_number_value(row->earlier);
    double change = earlier > 0 ? now / earlier - 1 : 0;
    const char *colour = "";

    if (row->now == NULL)
        return;
    row->write(text, now);
    printf("%-18s %14s", row->label, text);
    if (earlier > 0) {
        if (output_is_coloured() && (change > CHANGE_MIN || change < -CHANGE_MIN))
            colour = (change > 0) == row->is_cost ? RED : GREEN;
        row->write(text, earlier);
        printf(" %14s  %s", text, colour);
        if (change < CHANGE_TIMES - 1)
            printf("%+8.1f %%", change * 100);
        else
            printf("%8.0f times", change + 1);
        fputs(*colour != '\0' ? PLAIN : "", stdout);
    }
    putchar('\n');
}

/* Only results of the same benchmark can be compared. */
static void note_differences(const json_t *now, const json_t *earlier)
{
    static const char *const members[] = {"benchmark", "clients", "payload_bytes"};

    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        const json_t *a = json_object_get(now, members[i]);
        const json_t *b = json_object_get(earlier, members[i]);

        if (a != NULL && b != NULL && !json_equal(a, b))
            report_notice("the earlier result has another value of \"%s\"", members[i]);
    }
}

static void print_text(const struct bench_result *r, const json_t *document, const json_t *earlier)
{
    const json_t *latency = json_object_get(document, "latency_us");
    const json_t *earlier_latency = json_object_get(earlier, "latency_us");
    char count[QUANTITY_SIZE];
    char bytes[QUANTITY_SIZE];
    char rate[32];

    quantity_write_count(count, r->messages);
    quantity_write_bytes(bytes, r->bytes);
    snprintf(rate, sizeof rate, "%ss a second", r->noun);
    printf("%s %s %s%s, %s, in %.2f seconds\n\n", r->verb, count, r->noun,
           REPORT_PLURAL(r->messages), bytes, (double)r->ns / (double)CLOCK_NS_A_SECOND);
    if (earlier != NULL)
        printf("%-18s %14s %14s %10s\n", "", "NOW", "EARLIER", "CHANGE");
    print_row(&(struct row){rate, json_object_get(document, "messages_per_second"),
                            json_object_get(earlier, "messages_per_second"), write_count, false});
    print_row(&(struct row){"data a second", json_object_get(document, "bytes_per_second"),
                            json_object_get(earlier, "bytes_per_second"), write_bytes, false});
#define PRINT_QUANTILE(member, per_mille, label)                                                   \
    print_row(&(struct row){label, json_object_get(latency, member),                               \
                            json_object_get(earlier_latency, member), write_us, true});
    QUANTILES(PRINT_QUANTILE)
#undef PRINT_QUANTILE
}

enum command_status bench_result_print(const struct bench_result *result,
                                       const struct load_target *target, const json_t *earlier,
                                       bool is_json)
{
    json_t *document = make_document(result, target);
    bool is_printed = true;

    if (earlier != NULL)
        note_differences(document, earlier);
    if (result->ns < STEADY_NS)
        report_notice("this was short; --duration 10s gives a steadier result");
    if (is_json)
        is_printed = output_json(document);
    else
        print_text(result, document, earlier);
    json_decref(document);
    return is_printed && output_flush() ? COMMAND_DONE : COMMAND_FAILED;
}
