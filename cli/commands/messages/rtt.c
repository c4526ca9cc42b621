/* natter rtt: measures the round trip to each address of a server. */
#include "cli/base/report.h"
#include "cli/client/connection.h"
#include "cli/print/table.h"
#include "lib/base/clock.h"
#include "lib/base/secret.h"

#include <assert.h>
#include <netdb.h>
#include <stdio.h>
#include <sys/socket.h>

#define ITERATIONS_DEFAULT 5

struct rtt_options {
    struct command_common common;
    const char *iterations;
    int64_t timeout_ms;
};
static_assert(offsetof(struct rtt_options, common) == 0, "common comes first");

struct measurement {
    const struct rtt_options *options;
    uint64_t iterations;
    json_t *rows;
};

static const struct table columns = {{
    {"SERVER", "server", TABLE_LONG, 0},
    {"ADDRESS", "address", TABLE_TEXT, 0},
    {"RTT", "rtt_ms", TABLE_MS, 0},
    {"MIN", "min_ms", TABLE_MS, 1},
    {"MAX", "max_ms", TABLE_MS, 1},
}};

static double to_ms(int64_t ns)
{
    return (double)ns / (double)CLOCK_NS_PER_MS;
}

/* Adds the times to <row>. */
static enum command_status measure(struct connection *c, uint64_t iterations, json_t *row)
{
    int64_t sum_ns = 0;
    int64_t min_ns = INT64_MAX;
    int64_t max_ns = 0;

    for (uint64_t i = 0; i < iterations; i++) {
        uint64_t begin_ns = clock_now_ns();
        enum connection_result s = connection_flush(c, CONNECTION_TIMEOUT_MS);
        int64_t ns = (int64_t)(clock_now_ns() - begin_ns);

        if (s != CONNECTION_OK)
            return connection_failed(c, s, "measure the round trip");
        sum_ns += ns;
        min_ns = ns < min_ns ? ns : min_ns;
        max_ns = ns > max_ns ? ns : max_ns;
    }
    json_object_set_new(row, "rtt_ms", json_real(to_ms(sum_ns) / (double)iterations));
    json_object_set_new(row, "min_ms", json_real(to_ms(min_ns)));
    json_object_set_new(row, "max_ms", json_real(to_ms(max_ns)));
    return COMMAND_DONE;
}

/* Connects to one address with the credentials in the URL. Returns the result for this address. */
static enum command_status measure_address(struct measurement *m, const char *text,
                                           const struct url *url, const char *host)
{
    struct command_common common = m->options->common;
    char name[URL_ADDRESS_SIZE];
    char address[URL_ADDRESS_SIZE];
    char *server;
    json_t *row;
    struct connection c;
    enum command_status status;

    url_write_address(name, url->host, url->port);
    url_write_address(address, host, url->port);
    report_need_memory(
        asprintf(&server, "%.*s%s", (int)(url->address.data - text), text, address) >= 0);
    common.server = server;
    common.tls_host = url->host;
    row = json_pack("{s:s, s:s}", "server", name, "address", address);
    status =
        connection_open(&c, &common, "natter rtt", CONNECTION_TO_REQUEST, m->options->timeout_ms);
    if (status == COMMAND_DONE) {
        status = measure(&c, m->iterations, row);
        connection_close(&c);
    }
    json_array_append_new(m->rows, row);
    secret_free(server);
    return status;
}

/* A name such as "localhost" often has an address where the server does not listen. One that answers is enough. */
static enum command_status measure_server(struct measurement *m, const char *text)
{
    enum command_status best = COMMAND_NO_SERVER;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *addresses = NULL;
    struct url url;
    int error;

    server_list_parse(text, &url);
    error = getaddrinfo(url.host, NULL, &hints, &addresses);
    if (error != 0)
        return report_failure(COMMAND_NO_SERVER, "cannot resolve %s: %s", url.host,
                              gai_strerror(error));
    for (const struct addrinfo *at = addresses; at != NULL; at = at->ai_next) {
        char host[NI_MAXHOST];
        enum command_status status;

        if (getnameinfo(at->ai_addr, at->ai_addrlen, host, sizeof host, NULL, 0, NI_NUMERICHOST) !=
            0)
            continue;
        status = measure_address(m, text, &url, host);
        if (best != COMMAND_DONE)
            best = status;
    }
    freeaddrinfo(addresses);
    return best;
}

static enum command_status run_rtt(const void *options)
{
    const struct rtt_options *o = options;
    struct measurement m = {.options = o, .iterations = ITERATIONS_DEFAULT};
    enum command_status status = COMMAND_DONE;
    enum command_status last;
    struct server_list servers = {};
    char problem[SERVER_LIST_PROBLEM_SIZE];

    if (o->iterations != NULL &&
        (!bytes_to_u64(bytes_of_str(o->iterations), ARGS_NUMBER_MAX, &m.iterations) ||
         m.iterations == 0))
        return report_failure(COMMAND_USAGE, "COUNT must be a positive number, not '%.40s'",
                              o->iterations);
    if (!server_list_read(&servers, connection_urls(&o->common), "--server", problem))
        return report_failure(COMMAND_USAGE, "%s", problem);
    m.rows = json_array();
    for (size_t i = 0; i < servers.count; i++) {
        if (servers.items[i].is_cut) {
            report_error("cannot read the servers' addresses: begin each one with nats://, and "
                         "write %%2C for a comma in a password");
            status = COMMAND_USAGE;
            break;
        }
        if ((last = measure_server(&m, servers.items[i].url)) != COMMAND_DONE)
            status = last;
    }
    if (json_array_size(m.rows) > 0)
        table_print(&columns, m.rows);
    json_decref(m.rows);
    server_list_fini(&servers);
    return status;
}

#define FIELD(name) offsetof(struct rtt_options, name)

static const struct args_option own_options[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, offsetof(struct command_common, is_json),
     "print one line of JSON"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms), "timeout for each address"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_rtt = {
    .name = "rtt",
    .summary = "measure the round-trip time to a server",
    .details = "Connects to each address of each server, sends PINGs and prints the average\n"
               "round-trip time. Addresses that do not respond are reported. The exit status is\n"
               "nonzero if no address of a server responds.\n",
    .examples = "  natter rtt\n"
                "  natter rtt 100 --server nats.example\n"
                "  natter rtt --server east.example,west.example --json\n",
    .groups = {&own_group, &command_common_group},
    .operands = {{"COUNT", false, FIELD(iterations), "PINGs per address (default 5)"}},
    .defaults = &(const struct rtt_options){.timeout_ms = 5000},
    .options_bytes = sizeof(struct rtt_options),
    .run = run_rtt,
};
