#include "cli/commands/bench/progress.h"

#include "cli/base/quantity.h"
#include "cli/print/screen.h"
#include "lib/base/buffer.h"
#include "lib/base/clock.h"

#include <stdio.h>
#include <unistd.h>

#define WIDTH_MAX 100
#define REST_WIDTH 30 /* of a line, besides the bar */

void progress_init(struct progress *p, unsigned count, uint64_t goal, int64_t limit_ms,
                   bool is_quiet)
{
    *p = (struct progress){
        .count = count,
        .goal = goal,
        .begun_ns = clock_now_ns(),
        .limit_ns = (uint64_t)limit_ms * CLOCK_NS_PER_MS,
        .is_on = !is_quiet && isatty(STDERR_FILENO),
    };
}

/* From 0 to 1; negative: unknown. */
static double fraction(const struct progress *p, uint64_t done, uint64_t goal)
{
    double part = -1;

    if (goal > 0)
        part = (double)done / (double)goal;
    else if (p->limit_ns > 0)
        part = (double)(clock_now_ns() - p->begun_ns) / (double)p->limit_ns;
    return part > 1 ? 1 : part;
}

static void put_bar(struct buffer *out, const struct progress *p, const char *label, uint64_t done,
                    uint64_t goal, size_t width)
{
    double part = fraction(p, done, goal);
    size_t filled = part > 0 ? (size_t)(part * (double)width) : 0;

    buffer_printf(out, "%4s ", label);
    if (part >= 0) {
        buffer_put_str(out, "[");
        for (size_t i = 0; i < width; i++)
            buffer_put_str(out, i < filled ? "=" : i == filled ? ">" : " ");
        buffer_printf(out, "] %3d%%", (int)(part * 100));
    }
    buffer_printf(out, " %13s\033[K\n", quantity_count(done).text);
}

void progress_draw(struct progress *p, uint64_t (*done)(const void *arg, unsigned index),
                   const void *arg)
{
    struct winsize size = screen_size();
    size_t columns = size.ws_col < WIDTH_MAX ? size.ws_col : WIDTH_MAX;
    size_t width = columns > REST_WIDTH ? columns - REST_WIDTH : 1;
    bool is_shared = p->count > PROGRESS_BARS_MAX || p->count + 4 > size.ws_row;
    uint64_t sum = 0;
    struct buffer out;

    if (!p->is_on)
        return;
    buffer_init(&out, SIZE_MAX);
    if (p->drawn > 0)
        buffer_printf(&out, "\033[%uA\r", p->drawn);
    for (unsigned i = 0; i < p->count; i++) {
        char label[16];

        sum += done(arg, i);
        snprintf(label, sizeof label, "%u", i + 1);
        if (!is_shared)
            put_bar(&out, p, label, done(arg, i), p->goal, width);
    }
    if (is_shared)
        put_bar(&out, p, "all", sum, p->goal * p->count, width);
    p->drawn = is_shared ? 1 : p->count;
    fwrite(buffer_bytes(&out).data, 1, out.has_failed ? 0 : out.len, stderr);
    fflush(stderr);
    buffer_fini(&out);
}

void progress_finish(struct progress *p, uint64_t (*done)(const void *arg, unsigned index),
                     const void *arg)
{
    progress_draw(p, done, arg);
    if (p->is_on)
        fputc('\n', stderr);
}
