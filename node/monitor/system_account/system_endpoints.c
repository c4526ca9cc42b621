#include "node/monitor/system_account/system_endpoints.h"

#include "lib/base/clock.h"
#include "lib/nats/server_request.h"
#include "node/monitor/handlers.h"

#include <stdio.h>

/* --- endpoints that exist only here ------------------------------------------------------------ */

/* Answers HEALTHZ. The options of that request concern JetStream, so they are only validated. */
static void health_write(struct request *request)
{
    char stream[256];
    char account[256];
    const char *json = "{\"status\":\"ok\",\"status_code\":200}";

    if (!request_text(request, "stream", stream, sizeof stream) ||
        !request_text(request, "acc", account, sizeof account))
        return;
    if (stream[0] != '\0' && account[0] == '\0') {
        json = "{\"status\":\"error\",\"status_code\":400,\"errors\":[{\"type\":\"BAD_REQUEST\","
               "\"error\":\"\\\"account\\\" must not be empty when checking stream health\"}]}";
    } else if (request->facts.is_stopping) {
        json = "{\"status\":\"unavailable\",\"status_code\":503,"
               "\"error\":\"the node is shutting down\"}";
    }
    buffer_put_str(&request->reply.body, json);
}

static void nothing_write(struct request *request)
{
    buffer_put_str(&request->reply.body, "{}");
}

static void expvar_write(struct request *request)
{
    buffer_put_str(&request->reply.body, "{\"memstats\":{},\"cmdline\":[\"natter-node\"]}");
}

/* There are no Go profiles. */
static void profile_write(struct request *request)
{
    char name[64];
    char error[128];
    struct doc *doc = &request->doc;

    if (!request_text(request, "name", name, sizeof name))
        return;
    snprintf(error, sizeof error,
             name[0] == '\0' ? "Profile name not specified" : "Profile \"%s\" not found", name);
    doc_open(doc, NULL, '{');
    doc_str(doc, "error", error);
    doc_close(doc, '}');
}

/* --- requests ---------------------------------------------------------------------------------- */

static const struct system_endpoint {
    const char *name;
    unsigned ways;
    endpoint_fn *write;
} endpoints[] = {
    {"VARZ", TO_ALL | TO_THIS, varz_write},
    {"CONNZ", TO_ALL | TO_THIS | TO_ACCOUNT, connz_write},
    {"SUBSZ", TO_ALL | TO_THIS | TO_ACCOUNT, subsz_write},
    {"ROUTEZ", TO_ALL | TO_THIS, routez_write},
    {"ACCOUNTZ", TO_ALL | TO_THIS, accountz_write},
    {"HEALTHZ", TO_ALL | TO_THIS, health_write},
    {"LEAFZ", TO_ALL | TO_THIS | TO_ACCOUNT, leafz_write},
    {"GATEWAYZ", TO_ALL | TO_THIS, gatewayz_write},
    {"JSZ", TO_ALL | TO_THIS | TO_ACCOUNT, jsz_write},
    {"RAFTZ", TO_ALL | TO_THIS, nothing_write},
    {"IPQUEUESZ", TO_ALL | TO_THIS, nothing_write},
    {"EXPVARZ", TO_ALL | TO_THIS, expvar_write},
    {"PROFILEZ", TO_ALL | TO_THIS, profile_write},
    {"INFO", TO_ACCOUNT, account_info_write},
    {"STATZ", TO_ACCOUNT, accstatz_write},
    {"ACCSTATZ", TO_THIS, accstatz_write}, /* only in natter: lookup daemons ask each node */
    {"TRAFFICZ", TO_ALL | TO_THIS | TO_ACCOUNT, trafficz_write},
    {"TENANTZ", TO_ALL | TO_THIS, tenantz_write},
};

static const struct system_endpoint *find_endpoint(struct bytes name)
{
    for (size_t i = 0; i < sizeof endpoints / sizeof endpoints[0]; i++) {
        if (bytes_equal_str(name, endpoints[i].name))
            return &endpoints[i];
    }
    return NULL;
}

const char *system_endpoints_find(struct bytes name, unsigned way)
{
    const struct system_endpoint *endpoint = find_endpoint(name);

    if (module_of_request(name) != NULL)
        return module_of_request(name)->endpoint->request;
    return endpoint != NULL && (endpoint->ways & way) != 0 ? endpoint->name : NULL;
}

static void refuse(struct system_answer *answer, int error, struct bytes text)
{
    answer->error = error;
    snprintf(answer->text, sizeof answer->text, "%.*s", BYTES_ARG(text));
}

/* Like nats-server, sends no answer about accounts without clients here. */
static bool is_without_accounts(struct bytes body)
{
    return bytes_end_with(body, "\"account_statz\":[]}");
}

/* Converts the request's JSON to the query string of an HTTP request. Returns NULL, or the name of a member with the
 * wrong type. The account from the subject comes first, because endpoints use the first parameter with a name. So a
 * tenant cannot read another account by naming it in the JSON. */
static const char *write_query(const struct system_question *question, struct buffer *query)
{
    bool is_for_all =
        bytes_equal_str(question->account, "PING") && strcmp(question->name, "STATZ") == 0;

    if (question->account.len > 0 && !is_for_all) {
        buffer_put_str(query, "acc=");
        for (size_t i = 0; i < question->account.len; i++)
            buffer_printf(query, "%%%02x", (unsigned char)question->account.data[i]);
        if (strcmp(question->name, "SUBSZ") == 0)
            buffer_put_str(query, "&subs=1");
    }
    return server_request_put_query(question->options, query);
}

struct request *system_endpoints_begin(const struct monitor_callbacks *callbacks,
                                       const struct system_question *question,
                                       struct system_answer *answer)
{
    const struct system_endpoint *endpoint = find_endpoint(bytes_of_str(question->name));
    endpoint_fn *write = endpoint != NULL ? endpoint->write : module_endpoint_write;
    struct http_request http = {.path = bytes_of_str(question->name)};
    struct request *request = NULL;
    uint64_t begin_ns = clock_now_ns();
    struct buffer query = {.max = SIZE_MAX};
    const char *wrong;

    if (write == jsz_write && question->account.len > 0) {
        refuse(answer, 500, bytes_of_str("jetstream not enabled"));
        return NULL;
    }
    wrong = write_query(question, &query);
    if (wrong == NULL) {
        http.query = buffer_bytes(&query);
        request = monitor_begin_compact(callbacks, &http, write);
        if (request == NULL)
            refuse(answer, 500, bytes_of_str("out of memory"));
    } else {
        answer->error = 400;
        snprintf(answer->text, sizeof answer->text, "wrong type of %s", wrong);
    }
    buffer_fini(&query);
    answer->took_ns = clock_now_ns() - begin_ns;
    return request;
}

void system_endpoints_end(struct request *request, struct system_answer *answer)
{
    struct buffer *body = &request->reply.body;

    answer->is_silent = request->is_for_others || is_without_accounts(buffer_bytes(body));
    if (request->reply.status == 200) {
        buffer_fini(&answer->data);
        answer->data = *body; /* large, so do not copy it */
        buffer_init(body, 0);
    } else {
        refuse(answer, 500, buffer_bytes(body));
    }
    request_free(request);
}
