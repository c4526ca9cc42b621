#include "tests/bench/options.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/load/fail.h"
#include "cli/load/random_subjects.h"
#include "lib/base/bytes.h"
#include "tests/bench/protocols.h"

#define IS_SWITCH UINT64_MAX /* in the column <max>: a switch without a value */

/* The values of --tls, from 1; for both RSA and ECDSA certificates. */
static const struct suite {
    int version;
    const char *names;
} suites[] = {
    {TLS1_2_VERSION, "ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384"},
    {TLS1_2_VERSION, "ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305"},
    {TLS1_3_VERSION, "TLS_AES_256_GCM_SHA384"},
};

static const struct row {
    const char *name;
    uint64_t value; /* default */
    uint64_t max;
    const char *help;
} rows[LOAD_NUMBERS] = {
    [LOAD_PORT] = {"port", 4222, 65535, "the broker's port on 127.0.0.1"},
    [LOAD_PID] = {"pid", 0, INT32_MAX, "the broker's pid, to measure CPU time and memory"},
    [LOAD_FAR_PORT] = {"far-port", 0, 65535,
                       "port of a second node for subscribers; 0: use --port"},
    [LOAD_FAR_PID] = {"far-pid", 0, INT32_MAX, "the pid of the node at --far-port"},
    [LOAD_LOOKUP_PORT] = {"lookup-port", 0, 65535,
                          "neighbour: HTTP port of a lookup daemon, which is attacked; 0: none"},
    [LOAD_WEB_PORT] = {"web-port", 0, 65535, "readers: the port for HTTP and WebSocket"},
    [LOAD_READER] = {"reader", 0, READER_NATS,
                     "readers: 0: server-sent events, 1: WebSocket, 2: events of Nchan, 3: NATS"},
    [LOAD_PROTOCOL] = {"protocol", 0, PROTOCOL_COUNT - 1, "flow, idle: 0: NATS, 1: Redis, 2: MQTT"},
    [LOAD_PUBS] = {"pubs", 1, 10000, "publishers"},
    [LOAD_SUBS] = {"subs", 1, 10000, "subscribers"},
    [LOAD_SIDS] = {"sids", 1, 10000, "flow: distinct sids, which the subscribers use in turn"},
    [LOAD_SIZE] = {"size", 16, 1 << 20, "payload, bytes"},
    [LOAD_DURATION_MS] = {"duration-ms", 2000, 3600000, "how long to publish"},
    [LOAD_WARMUP_MS] = {"warmup-ms", 200, 3600000, "not measured, before --duration-ms"},
    [LOAD_COUNT] = {"count", 0, UINT64_C(1) << 40, "messages, instead of a duration"},
    [LOAD_PAIRS] = {"pairs", 1, 5000, "pairs of a requester and a responder"},
    [LOAD_OUTSTANDING] = {"outstanding", 1, 64,
                          "open requests of each pair; readers, fanout: size of a burst"},
    [LOAD_RATE] = {"rate", 50000, 1000000, "messages per second"},
    [LOAD_CONNECTIONS] = {"connections", 1, 19000, "connections to open"},
    [LOAD_SUBSCRIPTIONS] = {"subscriptions", 1000000, 100000000, "subscriptions to make"},
    [LOAD_ROUNDS] = {"rounds", 3, 1000, "rounds of a comparison within one mode"},
    [LOAD_SUBJECTS] = {"subjects", 0, RANDOM_SUBJECTS_MAX,
                       "each message goes to a random one of so many subjects; 0: all to one"},
    [LOAD_ATTACK] = {"attack", 0, 100, "neighbour: number of the only attack; 0: all"},
    [LOAD_LIMIT_MS] =
        {"limit-ms", 0, 3600000,
         "neighbour: fail if nodes spend more while a message is under way; 0: never"},
    [LOAD_OWN] = {"own", 0, IS_SWITCH,
                  "each subject has its own subscriber, and without --subjects its own publisher; "
                  "idle: each connection has a subscription"},
    [LOAD_QUEUE] = {"queue", 0, IS_SWITCH, "the subscribers are one queue group"},
    [LOAD_PACED] = {"paced", 0, IS_SWITCH, "flow: publish at --rate, not at full speed"},
    [LOAD_TLS] = {"tls", 0, sizeof suites / sizeof *suites,
                  "TLS 1.2 with 1: AES-256-GCM, 2: ChaCha20-Poly1305; 3: TLS 1.3 with AES-256-GCM"},
    [LOAD_USER] = {"user", 0, 9, "log in as bench1, bench2, ...; 0: without a user"},
    [LOAD_RESUMED] = {"resumed", 0, IS_SWITCH, "resume the first TLS session"},
    [LOAD_RELAY] = {"relay", 0, IS_SWITCH, "the broker is natter-relay"},
    [LOAD_BEANSTALKD] = {"beanstalkd", 0, IS_SWITCH, "jobs: the broker is beanstalkd"},
};

static SSL *new_unverified_client(SSL_CTX *context, const char *)
{
    return SSL_new(context);
}

/* Benchmarks use one version, one cipher suite and the curve X25519, and verify no certificates. */
static const struct tls_trust *offer_suite(const struct suite *suite)
{
    static struct tls_trust trust = {.new_client = new_unverified_client};
    SSL_CTX *context = trust.context = SSL_CTX_new(TLS_client_method());

    if (context == NULL || SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(context, suite->version) != 1 ||
        (suite->version == TLS1_3_VERSION ? SSL_CTX_set_ciphersuites(context, suite->names)
                                          : SSL_CTX_set_cipher_list(context, suite->names)) != 1 ||
        SSL_CTX_set1_groups_list(context, "X25519:P-256") != 1) /* P-256: for certificates */
        fail("OpenSSL does not have %s with X25519", suite->names);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    return &trust;
}

void load_options_print(void)
{
    for (int i = 0; i < LOAD_NUMBERS; i++) {
        if (rows[i].max == IS_SWITCH)
            printf("  --%-16s %s\n", rows[i].name, rows[i].help);
        else
            printf("  --%-16s %s (%" PRIu64 ")\n", rows[i].name, rows[i].help, rows[i].value);
    }
}

void load_log_in(struct load_broker *broker, unsigned user)
{
    static const char *const names[] = {NULL,     "bench1", "bench2", "bench3", "bench4",
                                        "bench5", "bench6", "bench7", "bench8", "bench9"};
    static struct nats_login logins[sizeof names / sizeof *names];

    logins[user] = (struct nats_login){.user = names[user], .password = "bench"};
    broker->login = user > 0 ? &logins[user] : NULL;
}

struct flow *load_open_flow(const struct load_options *options)
{
    const uint64_t *numbers = options->numbers;

    return flow_open(&(struct flow_options){
        .broker = options->broker,
        .far = options->far,
        .is_across = load_is_across(options),
        .publishers = (unsigned)numbers[LOAD_PUBS],
        .subscribers = (unsigned)numbers[LOAD_SUBS],
        .sids = (unsigned)numbers[LOAD_SIDS],
        .size = (size_t)numbers[LOAD_SIZE],
        .random_subjects = (unsigned)numbers[LOAD_SUBJECTS],
        .prefix = options->command[0],
        .is_own = numbers[LOAD_OWN] != 0,
        .is_queue = numbers[LOAD_QUEUE] != 0,
        .rate = numbers[LOAD_PACED] != 0 ? numbers[LOAD_RATE] : 0,
        .is_relay = numbers[LOAD_RELAY] != 0,
    });
}

void load_options_parse(struct load_options *options, int argc, char **argv)
{
    struct option names[LOAD_NUMBERS + 1] = {0};
    int i;

    *options = (struct load_options){0};
    for (i = 0; i < LOAD_NUMBERS; i++) {
        options->numbers[i] = rows[i].value;
        names[i] =
            (struct option){.name = rows[i].name,
                            .has_arg = rows[i].max == IS_SWITCH ? no_argument : required_argument};
    }
    while (getopt_long(argc, argv, "", names, &i) == 0) {
        if (rows[i].max == IS_SWITCH)
            options->numbers[i] = 1;
        else if (!bytes_to_u64(bytes_of_str(optarg), rows[i].max, &options->numbers[i]))
            fail("--%s takes a number up to %" PRIu64 ", not \"%s\"", rows[i].name, rows[i].max,
                 optarg);
    }
    /* getopt_long() has already reported unknown options, and moved them before optind. */
    if (optind < argc && strcmp(argv[optind - 1], "--") != 0)
        fail("\"%s\" is not an option", argv[optind]);
    options->command = argv + optind;
    options->broker = (struct load_broker){.at.v4.sin_family = AF_INET};
    if (options->numbers[LOAD_TLS] > 0)
        options->broker.trust = offer_suite(&suites[options->numbers[LOAD_TLS] - 1]);
    options->broker.protocol = protocols[options->numbers[LOAD_PROTOCOL]];
    load_log_in(&options->broker, (unsigned)options->numbers[LOAD_USER]);
    options->broker.at.v4.sin_port = htons((uint16_t)options->numbers[LOAD_PORT]);
    options->broker.at.v4.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    options->far = options->broker;
    options->broker.pid = (pid_t)options->numbers[LOAD_PID];
    options->far.pid = (pid_t)options->numbers[LOAD_FAR_PID];
    if (load_is_across(options))
        options->far.at.v4.sin_port = htons((uint16_t)options->numbers[LOAD_FAR_PORT]);
}
