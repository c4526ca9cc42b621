#include "tests/sim/lookupd_figure.h"

#include "lookupd/console/api/endpoints.h"
#include "lookupd/registry/members/member.h"
#include "tests/sim/dial.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define NODES 200
#define SUBJECTS_EACH 1000
#define KNOWN_SECONDS_MAX 10
#define STILL_SECONDS 60
#define QUESTIONS 10000
#define LOAD_INTERVAL_NS (5 * SIM_SECOND_NS) /* the interval of real nodes */

/* --- scripted nodes -------------------------------------------------------------------------------- */

/* A node, as the lookup daemon sees it. */
struct script {
    struct sim_end *end;
    struct sim_text output;
    struct sim_text input; /* an incomplete line */
};

struct stage {
    struct sim_host host; /* first */
    struct sim *sim;
    bool is_shared; /* all nodes announce the same subjects */
    unsigned count;
    struct script scripts[NODES];
    struct deadline load;
};

static struct stage *stage_of(struct sim_host *host)
{
    return (struct stage *)host;
}

static void write_script(struct script *script)
{
    size_t room = sim_end_room(script->end);
    size_t len = script->output.len < room ? script->output.len : room;

    if (len == 0)
        return;
    sim_end_send(script->end, bytes_of(script->output.data, len));
    sim_text_drop(&script->output, len);
    if (script->output.len == 0)
        sim_text_fini(&script->output);
}

static void queue_text(struct script *script, const char *text)
{
    sim_text_add(&script->output, bytes_of_str(text));
}

static void queue_info(struct script *script, unsigned number)
{
    char text[1024];

    snprintf(
        text, sizeof text,
        "CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true,\"name\":\"N%055u\","
        "\"cluster\":\"sim\"}\r\n"
        "INFO {\"server_id\":\"N%055u\",\"server_name\":\"node-%u\",\"version\":\"2.10.0\","
        "\"proto\":1,\"host\":\"0.0.0.0\",\"port\":6222,\"headers\":true,"
        "\"max_payload\":1048576,\"cluster\":\"sim\",\"connect_urls\":[\"10.0.0.%u:4222\"]}\r\n",
        number, number, number, number);
    queue_text(script, text);
}

static void name_subject(char text[64], unsigned number)
{
    snprintf(text, 64, "orders.region-%u.customer-%u.paid", number % 50, number);
}

static void queue_interest(const struct stage *stage, struct script *script, unsigned number)
{
    unsigned first = stage->is_shared ? 0 : number * SUBJECTS_EACH;
    char subject[64];
    char line[96];

    for (unsigned i = 0; i < SUBJECTS_EACH; i++) {
        name_subject(subject, first + i);
        snprintf(line, sizeof line, "RS+ $G %s\r\n", subject);
        queue_text(script, line);
    }
}

static void queue_load_report(struct script *script, unsigned number)
{
    char json[512];
    char text[1024];

    snprintf(json, sizeof json,
             "{\"server\":{\"name\":\"node-%u\",\"id\":\"N%055u\"},\"statsz\":{\"mem\":50000000,"
             "\"cpu\":3,\"connections\":100,\"subscriptions\":1000,\"slow_consumers\":0,"
             "\"sent\":{\"msgs\":1,\"bytes\":2},\"received\":{\"msgs\":1,\"bytes\":2}}}",
             number, number);
    snprintf(text, sizeof text, "RMSG $SYS $SYS.SERVER.N%055u.STATSZ %zu\r\n%s\r\n", number,
             strlen(json), json);
    queue_text(script, text);
}

static void register_node(struct sim_end *end)
{
    struct stage *stage = stage_of(end->host);
    struct script *script = &stage->scripts[stage->count];

    script->end = end;
    end->owner = script;
    queue_info(script, stage->count);
    queue_interest(stage, script, stage->count);
    stage->count++;
    write_script(script);
}

/* Answers PING and ignores everything else. */
static void answer_pings(struct sim_end *end, struct bytes text)
{
    struct script *script = end->owner;
    const char *line_end;

    sim_text_add(&script->input, text);
    while (script->input.len > 0 &&
           (line_end = memchr(script->input.data, '\n', script->input.len)) != NULL) {
        size_t len = (size_t)(line_end + 1 - script->input.data);

        if (bytes_equal_str(bytes_of(script->input.data, len), "PING\r\n"))
            queue_text(script, "PONG\r\n");
        sim_text_drop(&script->input, len);
    }
    if (script->input.len == 0)
        sim_text_fini(&script->input);
    write_script(script);
}

static void close_script(struct sim_end *end, enum status why)
{
    (void)why;
    end->owner = NULL;
    sim_end_close(end);
}

static void script_has_room(struct sim_end *end)
{
    write_script(end->owner);
}

static void abandon_script(struct sim_end *end)
{
    struct script *script = end->owner;

    end->owner = NULL;
    sim_text_fini(&script->output);
    sim_text_fini(&script->input);
}

static bool script_has_output(const struct sim_end *end)
{
    return ((const struct script *)end->owner)->output.len > 0;
}

static void start_scripts(struct sim_host *host)
{
    (void)host;
}

static void end_scripts(struct sim_host *host)
{
    sim_unset(host->sim, &stage_of(host)->load);
    sim_network_abandon(host);
}

static const struct sim_program script_program = {.start = start_scripts,
                                                  .end = end_scripts,
                                                  .connected = register_node,
                                                  .read = answer_pings,
                                                  .hang_up = close_script,
                                                  .has_room = script_has_room,
                                                  .abandon = abandon_script,
                                                  .has_output = script_has_output};

static void on_load(struct deadline *deadline, uint64_t now_ns)
{
    struct stage *stage = (struct stage *)((char *)deadline - offsetof(struct stage, load));

    (void)now_ns;
    for (unsigned i = 0; i < stage->count; i++) {
        queue_load_report(&stage->scripts[i], i);
        write_script(&stage->scripts[i]);
    }
    sim_set(stage->sim, deadline, LOAD_INTERVAL_NS);
}

static struct stage *stage_new(bool is_shared)
{
    struct stage *stage = calloc(1, sizeof *stage);

    assert(stage != NULL);
    stage->is_shared = is_shared;
    stage->sim = sim_new(&(struct sim_options){.nodes = 1,
                                               .lookupds = 1,
                                               .seed = 1,
                                               .is_down = true,
                                               .is_unchecked = true,
                                               .window = 4 << 20});
    stage->load.act = on_load;
    sim_host_init(&stage->host, &script_program, stage->sim, stage->sim->host_count);
    snprintf(stage->host.name, sizeof stage->host.name, "scripts");
    sim_lookupd(stage->sim, 1)->is_timed = true;
    sim_host_start(&stage->host);
    sim_host_start(&sim_lookupd(stage->sim, 1)->host);
    return stage;
}

static void stage_free(struct stage *stage)
{
    sim_free(stage->sim);
    free(stage);
}

/* --- measurements ---------------------------------------------------------------------------------- */

static uint64_t real_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * SIM_SECOND_NS + (uint64_t)now.tv_nsec;
}

static size_t heap_bytes(void)
{
    struct mallinfo2 info = mallinfo2();

    return info.uordblks + info.hblkhd;
}

static uint64_t known_subject_count(const struct registry *registry)
{
    uint64_t sum = 0;

    for (const struct member *m = registry->members; m != NULL; m = m->next)
        sum += member_subject_count(m);
    return sum;
}

static void measure_registration(struct stage *stage)
{
    struct sim_lookupd *lookupd = sim_lookupd(stage->sim, 1);
    uint64_t begin_ns = stage->sim->now_ns;
    uint64_t real_begin_ns = real_ns();

    for (unsigned i = 0; i < NODES; i++)
        sim_connect(&stage->host, &lookupd->host, NULL);
    while (known_subject_count(&lookupd->registry) != (uint64_t)NODES * SUBJECTS_EACH) {
        sim_run(stage->sim, SIM_MS_NS / 10);
        if (stage->sim->now_ns - begin_ns > KNOWN_SECONDS_MAX * SIM_SECOND_NS)
            sim_fail("only %u nodes with %llu subjects are known", lookupd->registry.member_count,
                     (unsigned long long)known_subject_count(&lookupd->registry));
    }
    printf("  all subjects are known after %.1f ms of virtual time; the registry takes %.0f ms for "
           "it, the "
           "whole "
           "simulation %.0f ms\n",
           (double)(stage->sim->now_ns - begin_ns) / 1e6, (double)lookupd->spent_ns / 1e6,
           (double)(real_ns() - real_begin_ns) / 1e6);
}

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

/* Requests /lookup for one subject. Returns the time in ns. */
static uint64_t time_lookup(struct registry *registry, unsigned subject, size_t *answer_len)
{
    struct api_facts facts = {.modules = (const struct api_module *const[]){&console_api, NULL}};
    const struct api_caller caller = {.role = ROLE_VIEWER};
    struct api_reply reply = {0};
    struct http_request request = {.method = HTTP_GET, .path = bytes_of_str("/lookup")};
    char name[64];
    char query[96];
    uint64_t begin_ns;
    uint64_t took_ns;

    name_subject(name, subject);
    snprintf(query, sizeof query, "subject=%s", name);
    request.query = bytes_of_str(query);
    begin_ns = real_ns();
    buffer_init(&reply.body, API_ANSWER_MAX);
    api_answer(registry, &facts, &caller, &request, &reply);
    took_ns = real_ns() - begin_ns;
    if (reply.status != 200)
        sim_fail("%s is answered by %d: %.*s", query, reply.status,
                 BYTES_ARG(buffer_bytes(&reply.body)));
    *answer_len = reply.body.len;
    buffer_fini(&reply.body);
    return took_ns;
}

static void measure_lookups(struct stage *stage)
{
    static uint64_t took_ns[QUESTIONS];
    struct registry *registry = &sim_lookupd(stage->sim, 1)->registry;
    unsigned subjects = stage->is_shared ? SUBJECTS_EACH : NODES * SUBJECTS_EACH;
    size_t answer_len = 0;

    for (unsigned i = 0; i < QUESTIONS; i++)
        took_ns[i] = time_lookup(registry, sim_below(stage->sim, subjects), &answer_len);
    qsort(took_ns, QUESTIONS, sizeof took_ns[0], compare_u64);
    printf("  /lookup answers with about %zu bytes in %.1f us (half of the time), %.1f us (99 of "
           "100)\n",
           answer_len, (double)took_ns[QUESTIONS / 2] / 1e3,
           (double)took_ns[QUESTIONS * 99 / 100] / 1e3);
}

static double idle_ms(struct stage *stage)
{
    struct sim_lookupd *lookupd = sim_lookupd(stage->sim, 1);
    uint64_t before_ns = lookupd->spent_ns;

    sim_run_seconds(stage->sim, STILL_SECONDS);
    assert(known_subject_count(&lookupd->registry) == (uint64_t)NODES * SUBJECTS_EACH);
    return (double)(lookupd->spent_ns - before_ns) / 1e6;
}

static void measure_idle_load(struct stage *stage)
{
    double bare = idle_ms(stage);

    sim_set(stage->sim, &stage->load, 0);
    printf("  while nothing changes the registry takes %.1f ms in %d s, and %.1f ms with a load "
           "report of each node every %.0f s\n",
           bare, STILL_SECONDS, idle_ms(stage), (double)LOAD_INTERVAL_NS / 1e9);
}

/* Measures the daemon's memory: the heap before and after it ends. */
static void measure_memory(struct stage *stage)
{
    struct sim_lookupd *lookupd = sim_lookupd(stage->sim, 1);
    size_t before;
    size_t weight;

    sim_unset(stage->sim, &stage->load);
    sim_run_seconds(stage->sim, 1);
    before = heap_bytes();
    sim_host_crash(&lookupd->host);
    weight = before - heap_bytes();
    printf("  it holds %.1f MB: %.0f bytes for each subject of a node\n", (double)weight / 1e6,
           (double)weight / NODES / SUBJECTS_EACH);
}

static void measure_lookupd(bool is_shared)
{
    struct stage *stage = stage_new(is_shared);

    printf("%d nodes, %d subjects each, %s\n", NODES, SUBJECTS_EACH,
           is_shared ? "the same of all nodes" : "all of them distinct");
    measure_registration(stage);
    measure_lookups(stage);
    measure_idle_load(stage);
    measure_memory(stage);
    stage_free(stage);
}

void figure_lookupd(void)
{
    measure_lookupd(false);
    measure_lookupd(true);
}
