/* fuzz_cluster: clients of all protocols send anything to a node, and other servers read what the node makes of it.
 *
 * The simulator (tests/sim) runs the node, a second node, a leaf node and a lookup daemon. The first byte chooses the
 * number of shards. The rest is a script of steps that end with '~' (play.h). The first letter of a step:
 *
 *     N P     a NATS client sends the rest; N has logged in as "ali"
 *     S L     the same as N, at the second node or the leaf node
 *     F       a leaf connection that has logged in as "ali" sends the rest
 *     R H     a Redis or HTTP client sends the rest
 *     M       an MQTT client sends these packets (mqtt_script.h)
 *     n p ... this client disconnects; its next step connects it again
 *     K       signs a token with the rest as further claims; '`' stands for it in later steps
 *     J       the second node and the leaf node start, and fetch the stored messages; by default at the end
 *     C       the node reloads its configuration
 *     T       a second passes
 *
 * No link may close or get stuck. The other servers may deliver, store and list only subjects that the node knows, too.
 * No client may receive SECRET_TEXT. No subscriber may see FORBIDDEN or FORBIDDEN_ANSWER as the subject of a message,
 * whatever its subject was on the wire. */
#include "lib/base/conf.h"
#include "node/broker/client/client.h"
#include "node/broker/session/leaf_session.h"
#include "node/broker/session/protocol_session.h"
#include "node/config/read/auth_build.h"
#include "node/features/work_queues/rules.h"
#include "node/protocols/http/http_client.h"
#include "tests/fuzz/mqtt_script.h"
#include "tests/fuzz/play.h"
#include "tests/sim/sim.h"
#include "tests/sim/stores.h"
#include "tests/unit/support/ports.h"

#include <assert.h>
#include <ctype.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define SCRIPT_MAX 2048
#define STEPS_MAX 40
#define TEXT_MAX 16384 /* bytes of a step with its tokens */
#define STEP_TIME_NS (20 * SIM_MS_NS)
#define ACCOUNT "APP"
#define FORBIDDEN "price.gold"
#define FORBIDDEN_ANSWER "_R_.gold"
#define DENIED "[" FORBIDDEN ", " FORBIDDEN_ANSWER "]"
#define SECRET_TEXT "only-for-watchers"
#define TOKEN_KEY "0123456789abcdef0123456789abcdef"
#define LOGIN(user)                                                                                \
    "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true,\"user\":\"" user          \
    "\",\"pass\":\"x\"}\r\n"

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t max);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max, unsigned seed);

static const char configuration[] =
    "rights: { publish: {allow: \">\", deny: " DENIED "}\n"
    "          subscribe: {allow: \">\", deny: price.secret} }\n"
    "accounts {\n"
    "  " ACCOUNT " {\n"
    "    users: [ {user: watcher, password: x}, {user: ali, password: x, permissions: $rights} ]\n"
    "    last_value: [ \"price.>\", {subject: \"chat.>\", history: 3},\n"
    "                  {subject: \"here.>\", presence: true, grace: 1s} ]\n"
    "    work_queues: [ {subject: \"jobs.>\", group: workers, max_wait: 30s} ]\n"
    "    mappings: { \"old.*\": \"price.$1\" }\n"
    "    exports: [ {stream: \"chat.>\"}, {service: \"ask.*\"} ] }\n"
    "  WEB {\n"
    "    users: [ {user: eve, password: x} ]\n"
    "    imports: [ {stream: {account: " ACCOUNT ", subject: \"chat.>\"}, prefix: app},\n"
    "               {service: {account: " ACCOUNT ", subject: \"ask.*\"}} ] } }\n"
    "authorization { tokens: [\n"
    "  { issuer: app, audience: natter, secret_file: $key, account: " ACCOUNT "\n"
    "    require { scope: backend }, backends: true, permissions: $rights }\n"
    "  { issuer: app, audience: natter, secret_file: $key, account: " ACCOUNT "\n"
    "    sender_header: true, permissions_claim: nats\n"
    "    limits { max_connections: 3, max_subscriptions: 8 }\n"
    "    permissions { allow_responses: true\n"
    "      publish: { allow: [\"chat.{{teams}}\", \"here.{{sub}}\", \"price.*\", \"ask.*\"]\n"
    "                 deny: " DENIED " }\n"
    "      subscribe: { allow: [\"chat.{{teams}}\", \"here.*\", \"price.*\"]\n"
    "                   deny: price.secret } } } ] }\n";

enum { FIRST, SECOND, LEAF, NODES };

struct connection {
    struct sim_socket socket; /* first */
    struct buffer heard;
};

static const struct role {
    char letter;
    unsigned node;
    enum port_kind port;
    const char *greeting;
} roles[] = {{'F', FIRST, PORT_NATS,
              "CONNECT {\"name\":\"site\",\"headers\":true,\"user\":\"ali\",\"pass\":\"x\"}\r\n"},
             {'N', FIRST, PORT_NATS, LOGIN("ali")},
             {'S', SECOND, PORT_NATS, LOGIN("ali")},
             {'L', LEAF, PORT_NATS, LOGIN("ali")},
             {'P', FIRST, PORT_NATS, ""},
             {'R', FIRST, PORT_REDIS, ""},
             {'H', FIRST, PORT_HTTP, ""},
             {'M', FIRST, PORT_MQTT, ""}};
#define LEAF_ROLE 0
#define ROLES (sizeof roles / sizeof roles[0])

static struct conf *conf;
static struct sigaction fuzzer_on_abort;
static struct sim *sim;
static struct connection clients[ROLES];
static struct connection watchers[NODES]; /* they subscribe to everything */
static struct buffer known_subjects;      /* of the first node, each with an LF */
static struct buffer token;
static unsigned step_total;

static bool contains(struct bytes text, struct bytes part)
{
    return memmem(text.data, text.len, part.data, part.len) != NULL;
}

/* --- clients --- */

static size_t unlimited_room(const struct sim_socket *s)
{
    (void)s;
    return SIZE_MAX;
}

static void keep_output(struct sim_socket *s, struct bytes text)
{
    buffer_put(&((struct connection *)s)->heard, text);
}

static void ignore_close(struct sim_socket *s)
{
    (void)s;
}

static void say(struct connection *c, struct bytes text)
{
    sim_node_begin(c->socket.node);
    sim_socket_read(&c->socket, text);
    sim_node_end(c->socket.node);
    sim_run(sim, STEP_TIME_NS);
}

static void connect_as(struct connection *c, const struct role *role)
{
    static const struct sim_socket_kind kind = {
        .room = unlimited_room, .send = keep_output, .closed = ignore_close};
    struct sim_node *node = &sim->nodes[role->node];
    struct auth *leaf_auth = node->options.leaf_auth;
    struct peer_setup setup = {.shard = node->shards[sim_below(sim, node->shard_count)],
                               .cid = atomic_fetch_add(&node->broker.last_cid, 1) + 1,
                               .ip = "192.0.2.7",
                               .port_kind = role->port,
                               .now_ns = sim_host_now(&node->host)};

    c->socket = (struct sim_socket){.kind = &kind, .node = node};
    c->heard.max = SIZE_MAX / 2;
    sim_node_begin(node);
    if (role == &roles[LEAF_ROLE]) {
        node->options.leaf_auth = NULL; /* unlike the simulator's leaf node, it logs in as a user */
        setup.shard = node->shards[SHARD_HOME];
        sim_socket_open(&c->socket, &leaf_session_open(&node->leaf.leafnodes, &setup, NULL)->peer);
    } else {
        sim_socket_open(&c->socket, &protocol_begin_client(&setup)->peer);
    }
    sim_node_end(node);
    say(c, bytes_of_str(role->greeting));
    node->options.leaf_auth = leaf_auth;
}

static void disconnect(struct connection *c)
{
    if (c->socket.peer == NULL)
        return;
    sim_node_begin(c->socket.node);
    peer_close(c->socket.peer, STATUS_PEER_CLOSED);
    sim_node_end(c->socket.node);
    sim_run(sim, STEP_TIME_NS);
    assert(c->socket.peer == NULL);
}

/* --- servers --- */

static void complain(void *arg, struct conf_place place, const char *text)
{
    (void)arg, (void)place;
    fprintf(stderr, "%s\n", text);
    abort();
}

static const struct auth_listener listener = {.complain = complain};

static struct auth *build_auth(void)
{
    return auth_build(
        &(struct auth_sources){.accounts = conf_find(conf_root(conf), "accounts"),
                               .of_modules = {{.key = "work_queues", .read = work_queue_read}},
                               .authorization = conf_find(conf_root(conf), "authorization"),
                               .is_in_cluster = true},
        &listener);
}

static void start_watcher(unsigned node)
{
    connect_as(&watchers[node], &(struct role){.node = node,
                                               .port = PORT_NATS,
                                               .greeting = LOGIN("watcher") "SUB > 1\r\n"});
}

static void start_first_node(unsigned shards)
{
    static struct auth anyone = {
        .kind = AUTH_OPEN, .sole = {.name = "", .password = "", .nkey = "", .account = ACCOUNT}};
    struct sim_node *leaf;

    sim = sim_new(&(struct sim_options){.nodes = NODES,
                                        .lookupds = 1,
                                        .shards = shards,
                                        .seed = 1,
                                        .is_down = true,
                                        .is_unchecked = true});
    sigaction(SIGABRT, &fuzzer_on_abort,
              NULL); /* the simulator's handler would not save the input */
    leaf = &sim->nodes[LEAF];
    sim_leaf_begin(leaf, &sim->nodes[FIRST]);
    leaf->options.cluster_name = leaf->host.name;
    leaf->options.seeds.count = leaf->options.lookupds.count = 0;
    leaf->leaf.remotes[0].account = (char *)(uintptr_t)ACCOUNT;
    for (unsigned i = 0; i < NODES; i++) {
        struct options *options = &sim->nodes[i].options;

        options->auth = build_auth();
        options->leaf_auth = &anyone;
        options->leafnode_account = leaf->leaf.remotes[0].account;
        options->ping_interval_ns = 120 * (int64_t)SIM_SECOND_NS; /* no client answers */
        options->retained_bytes_max = 1 << 20;
        http_options(options)->is_served = true;
    }
    sim_host_start(&sim->lookupds[0].host);
    sim->lookupds[0].instances.is_passive = false;
    sim_node_start(&sim->nodes[FIRST]);
    sim_run_seconds(sim, 1);
    start_watcher(FIRST);
}

static void start_other_nodes(void)
{
    if (sim_node_runs(&sim->nodes[SECOND]))
        return;
    sim_node_start(&sim->nodes[SECOND]);
    sim_node_start(&sim->nodes[LEAF]);
    sim_run_seconds(sim, 2);
    start_watcher(SECOND);
    start_watcher(LEAF);
}

static void reload(void)
{
    struct auth *former = sim->nodes[FIRST].options.auth;

    disconnect(&clients[LEAF_ROLE]); /* its user is not in leaf_auth */
    sim_node_reload(&sim->nodes[FIRST], build_auth());
    sim_run(sim, STEP_TIME_NS);
    auth_free(former);
}

static void stop_servers(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        disconnect(&watchers[i]);
        buffer_fini(&watchers[i].heard);
    }
    for (unsigned i = 0; i < NODES; i++) {
        sim_node_stop(&sim->nodes[i]);
        auth_free(sim->nodes[i].options.auth);
    }
    sim_free(sim);
}

/* --- checks --- */

static void learn_subject(struct bytes subject)
{
    buffer_put(&known_subjects, subject);
    buffer_put_str(&known_subjects, "\n");
}

/* The checks of the daemon reach one node only, and the subjects of JetStream cross no leaf connection. */
static bool stays_at_one_node(struct bytes subject)
{
    return bytes_skip(&subject, "$SRV.STATS.") || bytes_skip(&subject, "$SRV.INFO.") ||
           bytes_skip(&subject, "$JS.API.") || bytes_skip(&subject, "$KV.") ||
           bytes_skip(&subject, "$OBJ.");
}

static void check_subject(struct bytes subject)
{
    struct bytes rest = buffer_bytes(&known_subjects);
    bool is_unchanged = stays_at_one_node(subject);

    while (rest.len > 0 && !is_unchanged)
        is_unchanged = bytes_equal(bytes_take_until(&rest, '\n'), subject);
    assert(!bytes_equal_str(subject, FORBIDDEN));
    assert(!bytes_equal_str(subject, FORBIDDEN_ANSWER));
    assert(is_unchanged);
}

/* Visits the subject of each message that a watcher has received. */
static void visit_messages(const struct connection *watcher, void (*visit)(struct bytes subject))
{
    for (struct bytes text = buffer_bytes(&watcher->heard); text.len > 0;) {
        struct bytes line = bytes_take_until(&text, '\r');
        struct bytes word;
        uint64_t size = 0;

        assert(bytes_skip(&text, "\n"));
        if (bytes_skip(&line, "INFO ") || bytes_equal_str(line, "PING"))
            continue;
        assert(bytes_skip(&line, "MSG ") || bytes_skip(&line, "HMSG "));
        visit(bytes_take_until(&line, ' '));
        assert(bytes_skip(&line, "1 "));
        while (bytes_take_word(&line, &word))
            assert(bytes_to_u64(word, text.len, &size) || line.len > 0);
        text = bytes_after(text, size);
        assert(bytes_skip(&text, "\r\n"));
    }
}

static void check_messages(void)
{
    buffer_init(&known_subjects, SIZE_MAX / 2);
    visit_messages(&watchers[FIRST], learn_subject);
    stores_visit(&sim->nodes[FIRST], ACCOUNT, learn_subject);
    for (unsigned i = 0; i < NODES; i++) {
        sim_node_check(&sim->nodes[i]);
        visit_messages(&watchers[i], check_subject);
        stores_visit(&sim->nodes[i], ACCOUNT, check_subject);
    }
    buffer_fini(&known_subjects);
}

static bool check_listed_subject(void *arg, struct subject *subject)
{
    const struct account *account = arg;

    assert(subject->has_wildcard ||
           interest_find_literal(&account->interest, subject_pattern(subject)) != NULL);
    return true;
}

static void check_registry(void)
{
    struct registry *registry = &sim->lookupds[0].registry;
    const struct subjects_scope scope = {.account = bytes_of_str(ACCOUNT)};

    registry_check(registry);
    assert(registry->member_count == 2);
    subjects_with_prefix(&registry->subjects, &scope, bytes_of("", 0), check_listed_subject,
                         accounts_find(&sim->nodes[FIRST].broker.accounts, scope.account));
}

/* A server that waits for the rest of a payload would miss the probe. */
static void check_links(void)
{
    const struct subject_name probe = {bytes_of_str(ACCOUNT), bytes_of_str("watcher"),
                                       bytes_of_str("sim")};

    say(&watchers[FIRST], bytes_of_str("SUB watcher 2\r\nPUB last.probe 0\r\n\r\n"));
    sim_run_seconds(sim, 2);
    assert(sim->network.closed_ends == 0);
    assert(subjects_find(&sim->lookupds[0].registry.subjects, &probe) != NULL);
    for (unsigned i = 0; i < NODES; i++)
        assert(contains(buffer_bytes(&watchers[i].heard), bytes_of_str("MSG last.probe 1 0\r\n")));
}

/* --- steps --- */

static void put_base64(struct buffer *out, const void *data, size_t len)
{
    char text[2 * SCRIPT_MAX];

    buffer_put_str(out, ".");
    buffer_put_str(out, sodium_bin2base64(text, sizeof text, data, len,
                                          sodium_base64_VARIANT_URLSAFE_NO_PADDING));
}

/* The token expires after ten seconds. */
static void sign_token(struct bytes members)
{
    struct buffer claims = {.max = TEXT_MAX};
    uint8_t mac[crypto_auth_hmacsha256_BYTES];

    buffer_printf(&claims, "{\"iss\":\"app\",\"aud\":\"natter\",\"exp\":%llu,",
                  (unsigned long long)((SIM_WALL_NS + sim->now_ns) / SIM_SECOND_NS + 10));
    buffer_put(&claims, members);
    buffer_put_str(&claims, "}");
    buffer_fini(&token);
    buffer_put_str(&token, "eyJhbGciOiJIUzI1NiJ9"); /* {"alg":"HS256"} */
    put_base64(&token, claims.data, claims.len);
    crypto_auth_hmacsha256(mac, (const uint8_t *)token.data, token.len, (const uint8_t *)TOKEN_KEY);
    put_base64(&token, mac, sizeof mac);
    buffer_fini(&claims);
}

static void send_step(struct connection *c, const struct role *role, struct bytes script)
{
    struct buffer text = {.max = TEXT_MAX};
    struct buffer packets = {.max = TEXT_MAX};

    if (role->node != FIRST)
        start_other_nodes();
    if (c->socket.peer == NULL)
        connect_as(c, role);
    for (size_t i = 0; i < script.len; i++)
        buffer_put(&text,
                   script.data[i] == '`' ? buffer_bytes(&token) : bytes_of(script.data + i, 1));
    if (role->port == PORT_MQTT)
        mqtt_script_encode(buffer_bytes(&text), &packets);
    say(c, buffer_bytes(role->port == PORT_MQTT ? &packets : &text));
    buffer_fini(&text);
    buffer_fini(&packets);
}

static void run_step(struct bytes text)
{
    char what = text.data[0];

    if (++step_total > STEPS_MAX)
        return;
    for (size_t i = 0; i < ROLES; i++) {
        if (what == roles[i].letter)
            send_step(&clients[i], &roles[i], bytes_after(text, 1));
        else if (what == tolower(roles[i].letter))
            disconnect(&clients[i]);
    }
    if (what == 'K')
        sign_token(bytes_after(text, 1));
    else if (what == 'J')
        start_other_nodes();
    else if (what == 'C')
        reload();
    else if (what == 'T')
        sim_run_seconds(sim, 1);
}

static void publish_secret(void)
{
    say(&watchers[FIRST], bytes_of_str("PUB price.secret 17\r\n" SECRET_TEXT "\r\n"));
}

/* A run is slow, and most changes only make the node close the client. So every second change keeps all lengths, and
 * replaces a small letter by a byte that means something in a protocol. NUL comes most often: subjects allow it. */
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max, unsigned seed)
{
    static const char special[] = "\0\0\0\0\t\r\n .*>+|\"\\%:\xff";
    struct random random;

    random_init(&random, seed);
    for (size_t tries = random_below(&random, 2) * size; tries > 0; tries--) {
        uint8_t *at = data + random_below(&random, (uint32_t)size);

        if (islower(*at)) {
            *at = (uint8_t)special[random_below(&random, sizeof special - 1)];
            return size;
        }
    }
    return LLVMFuzzerMutate(data, size, max);
}

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    char text[sizeof configuration + 64];
    int fd = memfd_create("key", 0);
    struct conf_error error;

    (void)argc, (void)argv;
    dprintf(fd, TOKEN_KEY);
    snprintf(text, sizeof text, "key: \"/proc/self/fd/%d\"\n%s", fd, configuration);
    conf = conf_read_text(bytes_of_str(text), NULL, &error);
    assert(conf != NULL);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of((const char *)data, size);

    /* The fuzzer learns texts from comparisons, also the watchers' user and SECRET_TEXT. */
    if (size < 1 || size > SCRIPT_MAX || contains(input, bytes_of_str("watcher")))
        return 0;
    sigaction(SIGABRT, NULL, &fuzzer_on_abort);
    buffer_init(&token, TEXT_MAX);
    step_total = 0;
    start_first_node(1 + (data[0] & 1));
    publish_secret();
    play(bytes_after(input, 1), run_step);
    start_other_nodes();
    publish_secret();
    check_registry();
    for (size_t i = 0; i < ROLES; i++) {
        disconnect(&clients[i]);
        assert(!contains(buffer_bytes(&clients[i].heard), bytes_of_str(SECRET_TEXT)));
        buffer_fini(&clients[i].heard);
    }
    check_links();
    check_messages();
    stop_servers();
    buffer_fini(&token);
    sigaction(SIGABRT, &fuzzer_on_abort, NULL);
    return 0;
}
