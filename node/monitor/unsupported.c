/* /gatewayz and /jsz: natter has no gateways or JetStream. Some tools request these endpoints from every
 * server, so they say that there is nothing. */
#include "node/monitor/handlers.h"

void gatewayz_write(struct request *request)
{
    static const char *const names[] = {"outbound_gateways", "inbound_gateways"};

    request_begin(request);
    for (int i = 0; i < 2; i++) {
        doc_open(&request->doc, names[i], '{');
        doc_close(&request->doc, '}');
    }
    request_end(request);
}

static void put_zeros(struct doc *doc, const char *const names[])
{
    for (size_t i = 0; names[i] != NULL; i++)
        doc_number(doc, names[i], 0);
}

void jsz_write(struct request *request)
{
    static const char *const capacity[] = {"max_memory", "max_storage", NULL};
    static const char *const requests[] = {"level", "total", "errors", NULL};
    static const char *const all[] = {
        "memory",   "storage",   "reserved_memory", "reserved_storage",
        "accounts", "ha_assets", "streams",         "consumers",
        "messages", "bytes",     "total",           NULL};
    struct doc *doc = &request->doc;
    bool is_for_leader;

    if (!request_flag(request, "leader-only", &is_for_leader))
        return;
    if (is_for_leader) {
        request_refuse(request, "filtered response: not leader");
        request->is_for_others = true;
        return;
    }
    request_begin(request);
    doc_flag(doc, "disabled", true);
    doc_open(doc, "config", '{');
    put_zeros(doc, capacity);
    doc_close(doc, '}');
    doc_open(doc, "api", '{');
    put_zeros(doc, requests);
    doc_close(doc, '}');
    put_zeros(doc, all);
    request_end(request);
}
