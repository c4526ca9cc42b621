#include "tests/unit/lookupd/fixture.h"

#include "lib/base/clock.h"
#include "lib/nats/version.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define A_MOMENT_NS UINT64_C(1796079326123000000)
#define UNREAD_MAX ((size_t)4 << 20)
#define TEXT_MAX 65536

struct fixture fixture;

/* --- texts ------------------------------------------------------------------------------------ */

const char *text_of(const char *format, ...)
{
    static char texts[8][TEXT_MAX];
    static unsigned next;
    char *text = texts[next++ % 8];
    va_list args;

    va_start(args, format);
    vsnprintf(text, TEXT_MAX, format, args);
    va_end(args);
    return text;
}

size_t count_of(const char *text, const char *part)
{
    size_t count = 0;

    for (const char *at = strstr(text, part); at != NULL; at = strstr(at + 1, part))
        count++;
    return count;
}

const char *connect_line(const char *id, const char *cluster)
{
    return text_of("CONNECT {\"echo\":true,\"verbose\":false,\"pedantic\":false,"
                   "\"tls_required\":false,\"headers\":true,\"name\":\"%s\",\"cluster\":\"%s\","
                   "\"dynamic\":false,\"lnoc\":true}\r\n",
                   id, cluster);
}

const char *info_line(const char *id, const char *cluster, const char *more)
{
    return text_of("INFO {\"server_id\":\"%s\",\"server_name\":\"name-%s\",\"version\":\"" STOCK
                   "\",\"proto\":1,\"host\":\"0.0.0.0\",\"port\":6222,\"headers\":true,"
                   "\"max_payload\":1048576,\"nonce\":\"x\",\"cluster\":\"%s\",\"connect_urls\":"
                   "[\"10.0.0.%d:4222\"]%s} \r\n",
                   id, id, cluster, id[0] - 'a' + 1, more);
}

const char *daemon_info(const char *cluster)
{
    bool has_own = fixture.options.cluster != NULL && fixture.options.cluster[0] != '\0';

    return text_of("INFO {\"server_id\":\"OWN\",\"server_name\":\"OWN\",\"version\":"
                   "\"" NATTER_VERSION "\",\"proto\":2,\"go\":\"c23\",\"host\":\"0.0.0.0\","
                   "\"port\":4160,\"headers\":true,\"max_payload\":1048576,\"cluster\":\"%s\","
                   "\"lookupd\":true%s,\"natter_proto\":1} \r\n",
                   cluster, has_own ? "" : ",\"cluster_adopted\":true");
}

/* --- opening and closing ---------------------------------------------------------------------- */

static void record_event(void *arg, const struct event_record *record)
{
    size_t len = strlen(fixture.events);
    const char *rest = strstr(record->data, ",\"cluster\"");

    (void)arg;
    assert(rest != NULL);
    rest = strchr(rest + strlen(",\"cluster\":"), ',');
    snprintf(fixture.events + len, sizeof fixture.events - len, "%s %s {%s\n", record->type,
             record->cluster, rest == NULL ? "}" : rest + 1);
}

void fixture_listen(void)
{
    fixture.events[0] = '\0';
    fixture.registry.events.listener = record_event;
}

bool fixture_try_open(void)
{
    fixture = (struct fixture){.now_ns = 1000 * CLOCK_NS_PER_SEC, .wall_ns = A_MOMENT_NS};
    fixture.options = (struct registry_options){
        .system_account = "$SYS",
        .datacenter = "dc1",
        .name = "",
        .cluster = "",
        .user = "",
        .password = "",
        .max_nodes = 4096,
        .max_subjects = 1000000,
        .auth_timeout_ns = 2 * (int64_t)CLOCK_NS_PER_SEC,
        .ping_interval_ns = 3 * (int64_t)CLOCK_NS_PER_SEC,
        .ping_max = 2,
        .tombstone_for_ns = 60 * (int64_t)CLOCK_NS_PER_SEC,
    };
    if (!registry_init(&fixture.registry, &fixture.options, 42, fixture.now_ns, fixture.wall_ns))
        return false;
    instances_init(&fixture.instances, &fixture.registry);
    fixture.registry.route_port = 4160;
    fixture_listen();
    return true;
}

void fixture_open(void)
{
    bool is_open = fixture_try_open();

    assert(is_open);
    fixture_check();
}

void fixture_close(void)
{
    for (size_t i = 0; i < SERVERS_MAX; i++) {
        if (fixture.servers[i].session != NULL)
            server_leaves(&fixture.servers[i]);
    }
    while (fixture.registry.leaving > 0)
        registry_tick(&fixture.registry);
    assert(subjects_count(&fixture.registry.subjects) == 0);
    instances_fini(&fixture.registry);
    registry_fini(&fixture.registry);
}

void fixture_check(void)
{
    instances_check(&fixture.registry);
    registry_check(&fixture.registry);
}

const char *new_events(void)
{
    const char *text = text_of("%s", fixture.events);

    fixture.events[0] = '\0';
    return text;
}

/* --- servers ---------------------------------------------------------------------------------- */

static void count_wakeup(struct server_session *session)
{
    struct server *server = session->owner;

    server->woken++;
}

static struct server *free_server(void)
{
    for (size_t i = 0; i < SERVERS_MAX; i++) {
        if (fixture.servers[i].session == NULL)
            return &fixture.servers[i];
    }
    assert(false);
    return NULL;
}

struct server *server_dials(const char *id)
{
    struct server *server = free_server();
    struct server_session *session =
        server_session_open(&fixture.registry, text_of("10.0.0.%d", id[0] - 'a' + 1), 40000);

    if (session == NULL)
        return NULL;
    *server = (struct server){.id = id, .session = session};
    buffer_init(&server->unread, UNREAD_MAX);
    session->wake = count_wakeup;
    session->owner = server;
    fixture_check();
    return server;
}

struct server *server_registers_with(const char *id, const char *cluster, const char *more)
{
    struct server *server = server_dials(id);

    if (server == NULL)
        return NULL;
    says(server, "%s", connect_line(id, cluster));
    says(server, "%s", info_line(id, cluster, more));
    hears(server);
    server->woken = 0;
    return server;
}

struct server *server_registers(const char *id)
{
    return server_registers_with(id, "shop", "");
}

void server_leaves(struct server *server)
{
    buffer_fini(&server->unread);
    server_session_free(server->session);
    server->session = NULL;
    fixture_check();
}

bool is_closed(const struct server *server)
{
    return server->session->is_closing;
}

struct member *member_of(const struct server *server)
{
    return server->session->member;
}

/* --- messages from and to servers ------------------------------------------------------------- */

/* Passes all unread input to the session, in a heap block of its own. */
static void pass_unread_input(struct server *server)
{
    struct bytes unread = buffer_bytes(&server->unread);
    char *block = bytes_dup(unread);
    size_t taken;

    assert(block != NULL);
    /* Exactly as long as the input, so that sanitizers notice a read beyond it. */
    block = realloc(block, unread.len);
    assert(block != NULL);
    taken = server_session_input(server->session, bytes_of(block, unread.len));
    assert(taken <= unread.len);
    free(block);
    buffer_take(&server->unread, taken);
    fixture_check();
}

void says_bytes(struct server *server, struct bytes text)
{
    size_t step = fixture.byte_by_byte ? 1 : text.len;

    for (size_t at = 0; at < text.len; at += step) {
        buffer_put(&server->unread, bytes_of(text.data + at, step));
        assert(!server->unread.has_failed);
        pass_unread_input(server);
    }
}

void says(struct server *server, const char *format, ...)
{
    char text[TEXT_MAX];
    va_list args;
    int len;

    va_start(args, format);
    len = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    assert(len >= 0 && (size_t)len < sizeof text);
    says_bytes(server, bytes_of(text, (size_t)len));
}

const char *hears(struct server *server)
{
    struct bytes out = buffer_bytes(&server->session->out);
    const char *own = fixture.registry.server_id;
    char shown[TEXT_MAX];
    size_t len = 0;

    while (out.len > 0 && len + 4 < sizeof shown) {
        if (bytes_start_with(out, bytes_of_str(own))) {
            memcpy(shown + len, "OWN", 3);
            len += 3;
            out = bytes_after(out, strlen(own));
            continue;
        }
        shown[len++] = out.data[0];
        out = bytes_after(out, 1);
    }
    shown[len] = '\0';
    buffer_take(&server->session->out, server->session->out.len);
    return text_of("%s", shown);
}

void answers_daemon(struct server *server, const char *heard, const char *json)
{
    static const char prefix[] = "$SYS._INBOX.OWN.";
    const char *inbox = strstr(heard, prefix);

    assert(inbox != NULL);
    says(server, "RMSG $SYS $SYS._INBOX.%s.%.16s %zu\r\n%s\r\n", fixture.registry.server_id,
         inbox + strlen(prefix), strlen(json), json);
}

/* --- time ------------------------------------------------------------------------------------- */

/* Discards the daemon's output, except requests to services. */
static void forget_ping(struct server *server)
{
    struct buffer *out = &server->session->out;
    char *text = bytes_dup(buffer_bytes(out));

    hears(server);
    for (const char *at = text; at != NULL && *at != '\0'; at += strcspn(at, "\n") + 1) {
        struct bytes line = bytes_of(at, strcspn(at, "\n") + 1);

        if (memmem(line.data, line.len, " $SRV.", 6) != NULL) {
            buffer_put(out, line);
            buffer_put_str(out, "\r\n");
        }
    }
    free(text);
}

static void answer_pings(void)
{
    for (size_t i = 0; i < SERVERS_MAX; i++) {
        struct server *server = &fixture.servers[i];
        struct bytes out;

        if (server->session == NULL || server->is_silent || is_closed(server))
            continue;
        out = buffer_bytes(&server->session->out);
        if (out.len >= 6 && memmem(out.data, out.len, "PING\r\n", 6) != NULL) {
            forget_ping(server);
            says(server, "PONG\r\n");
        }
    }
}

static void set_time(uint64_t to_ns)
{
    fixture.wall_ns += to_ns - fixture.now_ns;
    fixture.now_ns = to_ns;
    registry_set_time(&fixture.registry, fixture.now_ns, fixture.wall_ns);
    do {
        registry_tick(&fixture.registry);
        fixture_check();
    } while (fixture.registry.leaving > 0);
    assert(registry_next_due(&fixture.registry) > to_ns);
}

void pass(double seconds)
{
    uint64_t end_ns = fixture.now_ns + (uint64_t)(seconds * (double)CLOCK_NS_PER_SEC);

    while (registry_next_due(&fixture.registry) <= end_ns) {
        set_time(registry_next_due(&fixture.registry));
        answer_pings();
    }
    set_time(end_ns);
}

void sleep_through(double seconds)
{
    set_time(fixture.now_ns + (uint64_t)(seconds * (double)CLOCK_NS_PER_SEC));
}

void reports_clients(struct server *server, unsigned connections)
{
    char json[128];
    int len =
        snprintf(json, sizeof json, "{\"server\":{\"id\":\"%s\"},\"statsz\":{\"connections\":%u}}",
                 server->id, connections);

    says(server, "RMSG $SYS $SYS.SERVER.%s.STATSZ %d\r\n%s\r\n", server->id, len, json);
}
