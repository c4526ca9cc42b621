/* natter register: a sidecar that registers a non-NATS application as a service instance. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/base/supervisor.h"
#include "cli/commands/messages/micro_service.h"
#include "cli/commands/messages/shell_command.h"
#include "cli/commands/messages/standby.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/utf8.h"
#include "lib/nats/micro.h"

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <curl/curl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define OUTPUT_SIZE 200                    /* of the text that says why a check fails */
#define COMMAND_OUTPUT_BYTES_MAX (1 << 20) /* a command that prints more fails */
#define START_MS 5000 /* a program may take this long to pass its check, before it is `failing` */
#define RECONNECT_NS (5 * CLOCK_NS_PER_SEC) /* without any connection, before it starts over */

struct register_options {
    struct command_common common;
    const char *name;
    struct args_list program;
    const char *address;
    uint32_t port; /* 0: none */
    struct args_list tags;
    struct args_list meta;
    const char *version;
    const char *description;
    bool checks_tcp;
    const char *check_url;
    const char *check_ca;
    const char *check_command;
    uint32_t check_failures;
    int64_t check_interval_ms;
    int64_t check_timeout_ms;
    int64_t stop_delay_ms;
    uint32_t connections;
};
static_assert(offsetof(struct register_options, common) == 0, "common comes first");

struct registration {
    const struct register_options *options;
    struct micro_service_options service;
    char failure[OUTPUT_SIZE]; /* of the last check; empty: it has passed */
    uint32_t failures_left;    /* that are still tolerated */
    uint64_t check_ns;         /* when the next check is due */
};

/* --- checks ----------------------------------------------------------------------------------- */

static int count_checks(const struct register_options *o)
{
    return o->checks_tcp + (o->check_url != NULL) + (o->check_command != NULL);
}

/* --check-tcp and --check-http. libcurl limits the time for both, including DNS. */
static void check_network(const struct register_options *o, char failure[OUTPUT_SIZE])
{
    const char *host = o->address != NULL ? o->address : "localhost";
    char url[300];
    long http_status = 0;
    CURL *curl = curl_easy_init();
    CURLcode code;

    snprintf(url, sizeof url, strchr(host, ':') != NULL ? "[%.255s]:%u" : "%.255s:%u", host,
             o->port);
    curl_easy_setopt(curl, CURLOPT_DEFAULT_PROTOCOL, "http");
    curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, (long)o->checks_tcp);
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 1L);
    curl_easy_setopt(curl, CURLOPT_MAXREDIRS, 10L);
    code = daemon_transfer(curl, o->checks_tcp ? url : o->check_url, o->check_ca,
                           o->check_timeout_ms, NULL, &http_status);
    curl_easy_cleanup(curl);
    if (code == CURLE_COULDNT_CONNECT)
        snprintf(failure, OUTPUT_SIZE, "cannot connect");
    else if (code == CURLE_OPERATION_TIMEDOUT)
        snprintf(failure, OUTPUT_SIZE, "no answer in time");
    else if (code != CURLE_OK)
        snprintf(failure, OUTPUT_SIZE, "%s", curl_easy_strerror(code));
    else if (!o->checks_tcp && http_status / 100 != 2)
        snprintf(failure, OUTPUT_SIZE, "HTTP status %ld", http_status);
}

/* The reason is the first line that the command has printed, or else how it has ended. */
static void check_command(const struct register_options *o, char failure[OUTPUT_SIZE])
{
    const struct shell_command command = {.command = o->check_command,
                                          .timeout_ms = o->check_timeout_ms,
                                          .captures_errors = true,
                                          .leaves_nothing = true};
    struct buffer output;

    buffer_init(&output, COMMAND_OUTPUT_BYTES_MAX);
    if (!shell_command_run(&command, &output, failure)) {
        struct bytes rest = buffer_bytes(&output);
        size_t len = 0;
        size_t next;

        while (len < rest.len && (next = utf8_printable_len(bytes_after(rest, len))) > 0 &&
               len + next < OUTPUT_SIZE)
            len += next;
        if (len > 0)
            snprintf(failure, OUTPUT_SIZE, "%.*s", (int)len, rest.data);
    }
    buffer_fini(&output);
}

/* Checks until the check passes or <patience_ms> are over, and reports a change. */
static void check(struct registration *r, uint64_t patience_ms)
{
    const struct register_options *o = r->options;
    uint64_t deadline_ns = clock_now_ns() + patience_ms * CLOCK_NS_PER_MS;
    char failure[OUTPUT_SIZE];

    if (count_checks(o) == 0 || clock_now_ns() < r->check_ns)
        return;
    for (;; nats_Sleep(INTERRUPT_POLL_MS)) {
        *failure = '\0';
        (o->check_command != NULL ? check_command : check_network)(o, failure);
        if (*failure == '\0' || clock_now_ns() >= deadline_ns)
            break;
    }
    r->check_ns = clock_now_ns() + (uint64_t)o->check_interval_ms * CLOCK_NS_PER_MS;
    if (*failure == '\0') {
        r->failures_left = o->check_failures - 1;
    } else if (r->failures_left > 0) {
        r->failures_left--;
        return;
    }
    micro_service_set_check(failure);
    if (*failure != '\0' && *r->failure == '\0')
        report_error("the check of %s fails: %s", o->name, failure);
    else if (*failure == '\0' && *r->failure != '\0')
        report_notice("the check of %s passes", o->name);
    memcpy(r->failure, failure, sizeof failure);
}

/* --- staying registered ----------------------------------------------------------------------- */

/* Reports and returns true if the server has refused $SRV.PING.NAME.ID. Other refusals are reported once:
 * a user may be denied other subjects, or the answers, and is still registered. */
static bool is_refused(const struct registration *r, struct connection *c, bool *has_warned)
{
    const char *name = r->options->name;
    const char *text = NULL;

    if (connection_is_lost() || natsConnection_GetLastError(c->nats, &text) != NATS_NOT_PERMITTED)
        return false;
    if (strstr(text, "\"$SRV.PING.") != NULL && strstr(text, micro_service_id()) != NULL) {
        report_error(
            "this user may not register %s: it needs permission to subscribe to $SRV.*.%s.*", name,
            name);
        return true;
    }
    if (!*has_warned)
        report_error("some requests about %s will get no reply: %s", name, text);
    *has_warned = true;
    return false;
}

/* Returns true when the connection has ended, and false if the server refuses the instance. */
static bool serve(struct registration *r, struct connection *c)
{
    bool has_warned = false;
    uint64_t connected_ns = clock_now_ns();
    natsStatus s = micro_service_start(c, &r->service);

    if (s != NATS_OK) {
        connection_failed(c, s, "register");
        return true;
    }
    natsConnection_FlushTimeout(c->nats, CONNECTION_TIMEOUT_MS);
    if (is_refused(r, c, &has_warned))
        return false;
    report_notice("registered %s as instance %s", r->options->name, micro_service_id());
    micro_service_refresh(c);
    standby_start(c, r->options->connections - 1);
    while (!connection_has_ended()) {
        nats_Sleep(INTERRUPT_POLL_MS);
        check(r, 0);
        micro_service_refresh(c);
        if (is_refused(r, c, &has_warned))
            return false;
        /* libnats does not ask a lookup daemon. Starting over does, but ends the standbys. */
        if (!connection_is_lost() || standby_is_connected())
            connected_ns = clock_now_ns();
        else if (clock_now_ns() > connected_ns + RECONNECT_NS && c->options.lookupd != NULL)
            natsConnection_Close(c->nats);
    }
    return true;
}

/* The end of the process closes the connection at once, even if a check or libnats is blocked. */
static void leave(int number)
{
    (void)number;
    _exit(COMMAND_DONE);
}

/* <arg> is a struct registration. Returns only after an error that another attempt would not cure. */
static enum command_status stay_registered(const void *arg)
{
    struct registration r = *(const struct registration *)arg;
    char name[100];
    bool is_allowed = true;

    snprintf(name, sizeof name, "natter register %s", r.options->name);
    signal(SIGINT, leave);
    signal(SIGTERM, leave);
    curl_global_init(CURL_GLOBAL_DEFAULT);
    check(&r, r.options->program.count > 0 ? START_MS : 0);
    while (is_allowed) {
        struct connection c;
        enum command_status status;

        report_skip_repeats(true);
        status = daemon_connect_to_node(&c, &r.options->common, name, CONNECTION_TO_REGISTER, 0);
        if (status == COMMAND_USAGE)
            return status;
        if (status == COMMAND_DONE) {
            report_skip_repeats(false);
            check(&r, 0); /* connecting may have taken long */
            is_allowed = serve(&r, &c);
            standby_stop();
            connection_close(&c);
        }
        if (is_allowed) {
            nats_Sleep(CONNECTION_RECONNECT_WAIT_MS);
            check(&r, 0);
        }
    }
    return COMMAND_FAILED;
}

/* --- the command ------------------------------------------------------------------------------ */

/* Whether it is an IPv6 address, or has only the characters of a host name or an IPv4 address. */
static bool is_host(const char *text)
{
    struct in6_addr ip;
    size_t len = 0;

    while (isalnum((unsigned char)text[len]) ||
           (text[len] != '\0' && strchr(".-_", text[len]) != NULL))
        len++;
    return (len > 0 && text[len] == '\0') || inet_pton(AF_INET6, text, &ip) == 1;
}

static bool check_options(const struct register_options *o)
{
    for (size_t i = 0; i < o->tags.count; i++) {
        if (*o->tags.items[i] == '\0' || strchr(o->tags.items[i], MICRO_TAG_SEPARATOR) != NULL)
            return report_error("--tag takes one tag without a line break; repeat it for more");
    }
    for (size_t i = 0; i < o->meta.count; i++) {
        if (*o->meta.items[i] == '=' || strchr(o->meta.items[i], '=') == NULL)
            return report_error("--meta takes KEY=VALUE, not '%.60s'", o->meta.items[i]);
    }
    if (o->address != NULL && !is_host(o->address)) {
        report_error("--address takes only a host name or an IP address, such as 10.0.0.7 or "
                     "fd00::7, not '%.60s'; use --port for the port",
                     o->address);
        return false;
    }
    if (count_checks(o) > 1)
        report_error("use only one of --check-tcp, --check-http and --check");
    else if (o->connections > 1 + STANDBY_MAX)
        report_error("--connections takes a number from 1 to %d", 1 + STANDBY_MAX);
    else if (o->checks_tcp && o->port == 0)
        report_error("--check-tcp needs --port");
    else if (o->check_ca != NULL && access(o->check_ca, R_OK) != 0)
        report_error("--check-ca: cannot read %s", o->check_ca);
    else
        return micro_service_check_name("NAME", o->name);
    return false;
}

/* NULL if a text of the instance is not UTF-8. */
static json_t *make_metadata(const struct register_options *o)
{
    json_auto_t *metadata = json_object();
    json_auto_t *texts = json_pack("[s, s]", o->version, o->description);
    struct buffer tags;
    char separator = ',';
    int failed = 0;

    for (size_t i = 0; i < o->meta.count; i++) {
        const char *item = o->meta.items[i];
        size_t len = strcspn(item, "=");

        failed |= json_object_setn_new(metadata, item, len, json_string(item + len + 1));
    }
    if (o->address != NULL)
        failed |= json_object_set_new(metadata, "address", json_string(o->address));
    if (o->port != 0)
        failed |= json_object_set_new(metadata, "port", json_sprintf("%u", o->port));
    buffer_init(&tags, SIZE_MAX);
    for (size_t i = 0; i < o->tags.count; i++) {
        if (strchr(o->tags.items[i], ',') != NULL)
            separator = MICRO_TAG_SEPARATOR;
    }
    for (size_t i = 0; i < o->tags.count; i++)
        buffer_printf(&tags, "%s%c", o->tags.items[i], separator);
    if (tags.len > 0) {
        failed |= json_object_set_new(
            metadata, "tags",
            json_stringn(buffer_bytes(&tags).data, tags.len - (separator == ',')));
    }
    buffer_fini(&tags);
    return failed == 0 && texts != NULL ? json_incref(metadata) : NULL;
}

static bool is_within_limits(json_t *metadata)
{
    size_t bytes = 0;

    for (void *at = json_object_iter(metadata); at != NULL;
         at = json_object_iter_next(metadata, at)) {
        if (json_object_iter_key_len(at) > MICRO_KEY_BYTES_MAX)
            return false;
        bytes += json_object_iter_key_len(at) + json_string_length(json_object_iter_value(at));
    }
    return bytes <= MICRO_METADATA_BYTES_MAX &&
           json_object_size(metadata) <= MICRO_METADATA_KEYS_MAX;
}

static enum command_status run_register(const void *options)
{
    static struct registration r; /* libnats may use the metadata until the process ends */
    const struct register_options *o = options;

    if (!check_options(o))
        return COMMAND_USAGE;
    r.options = o;
    r.service = (struct micro_service_options){.name = o->name,
                                               .description = o->description,
                                               .version = o->version,
                                               .metadata = make_metadata(o)};
    if (r.service.metadata == NULL) {
        report_error("--address, --tag, --meta, --version and --description take text in UTF-8");
        return COMMAND_USAGE;
    }
    if (!is_within_limits(r.service.metadata)) {
        report_error("tags and metadata can have %d bytes in all, and %d keys of up to %d bytes",
                     MICRO_METADATA_BYTES_MAX, MICRO_METADATA_KEYS_MAX, MICRO_KEY_BYTES_MAX);
        return COMMAND_USAGE;
    }
    if (o->program.count == 0)
        return stay_registered(&r);
    _exit(supervisor_run(&(struct supervisor_options){.program = &o->program,
                                                      .stop_delay_ms = o->stop_delay_ms,
                                                      .assist = stay_registered,
                                                      .arg = &r}));
}

#define FIELD(name) offsetof(struct register_options, name)

static const struct args_option instance_options[] = {
    {'p', "port", "PORT", ARGS_PORT, 1, FIELD(port), "the port on which the program listens"},
    {0, "address", "HOST", ARGS_TEXT, 0, FIELD(address),
     "its address, if that is not the one from which\nnatter connects"},
    {0, "tag", "TAG", ARGS_LIST, 0, FIELD(tags), "add a tag; may be repeated"},
    {0, "meta", "KEY=VALUE", ARGS_LIST, 0, FIELD(meta), "add metadata; may be repeated"},
    {0, "version", "VERSION", ARGS_TEXT, 0, FIELD(version), "the program's version"},
    {0, "description", "TEXT", ARGS_TEXT, 0, FIELD(description), "description of the service"},
    {0, "stop-delay", "DURATION", ARGS_DURATION, 0, FIELD(stop_delay_ms),
     "delay before signalling COMMAND"},
    {0, "connections", "N", ARGS_NUMBER, 1, FIELD(connections), "stay connected to up to N nodes"},
};

static const struct args_option check_rows[] = {
    {0, "check-tcp", NULL, ARGS_FLAG, 0, FIELD(checks_tcp),
     "--port at --address or localhost must\naccept a connection"},
    {0, "check-http", "URL", ARGS_TEXT, 0, FIELD(check_url),
     "a GET must get a status of 200 to 299,\nafter any redirects"},
    {0, "check-ca", "FILE", ARGS_TEXT, 0, FIELD(check_ca), "CA certificates for --check-http"},
    {0, "check", "COMMAND", ARGS_TEXT, 0, FIELD(check_command), "this shell command must succeed"},
    {0, "check-failures", "N", ARGS_NUMBER, 1, FIELD(check_failures),
     "consecutive failures until failing"},
    {0, "check-interval", "DURATION", ARGS_DURATION, 0, FIELD(check_interval_ms),
     "interval between checks"},
    {0, "check-timeout", "DURATION", ARGS_DURATION, 0, FIELD(check_timeout_ms),
     "timeout for each check"},
};

static const struct args_group instance_group = ARGS_GROUP("Options", instance_options);
static const struct args_group check_group = ARGS_GROUP("Health check", check_rows);

const struct command command_register = {
    .name = "register",
    .summary = "register any application as a service instance",
    .details = "Runs as a sidecar that keeps an instance of the service NAME registered. Lookup\n"
               "daemons then serve its address and health; see 'natter service'. The sidecar\n"
               "retries while no server is reachable. It is an ordinary NATS microservice, and\n"
               "exits with status 1 if its user may not register NAME.\n"
               "\n"
               "After --, it runs COMMAND, forwards signals, and exits with COMMAND's status.\n"
               "COMMAND runs even if registering fails, and is killed if natter is killed. On\n"
               "SIGTERM or Ctrl-C the instance is deregistered first, and COMMAND gets the\n"
               "signal after --stop-delay, so that load balancers have stopped sending requests.\n",
    .examples = "  natter register postgres --port 5432 --tag primary --check-tcp\n"
                "  natter register redis --port 6379 --check 'redis-cli ping'\n"
                "  natter register web --port 8080 --check-http http://localhost:8080/ \\\n"
                "      -- python3 -m http.server 8080\n",
    .groups = {&instance_group, &check_group, &command_connection_group, &command_discovery_group,
               &command_common_group},
    .operands = {{"NAME", true, FIELD(name), "the service: letters, digits, '-' and '_'"},
                 {"-- COMMAND...", false, FIELD(program), "a program and its arguments"}},
    .defaults = &(const struct register_options){.version = "0.0.0",
                                                 .description = "",
                                                 .connections = 1 + STANDBY_MAX,
                                                 .check_failures = 1,
                                                 .check_interval_ms = 1000,
                                                 .check_timeout_ms = 5000,
                                                 .stop_delay_ms = 3000},
    .options_bytes = sizeof(struct register_options),
    .run = run_register,
};
