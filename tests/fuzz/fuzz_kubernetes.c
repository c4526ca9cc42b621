/* fuzz_kubernetes: any responses of a Kubernetes API server to the syncer's lists and watches.
 *
 * The input is a script of HTTP responses (responses.h). The watch of Services gets it, and then that of slices. Each
 * Service is then combined with its slices, and the answer of each instance must be a JSON object. */
#include "cli/base/report.h"
#include "cli/commands/services/kubernetes/api_watch.h"
#include "cli/commands/services/kubernetes/endpoints.h"
#include "lib/json/read.h"
#include "tests/fuzz/responses.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ignore_error(const char *)
{
}

static json_t *reduce_service(const json_t *object)
{
    json_auto_t *grants = json_pack("{s:n, s:n}", "web=www", "all=*");

    return endpoints_reduce_service(object, grants);
}

/* Returns the copy of the objects, or nullptr if no list was complete. */
static json_t *read_objects(struct bytes script, json_t *(*reduce)(const json_t *object))
{
    static const struct api_server server = {.url = RESPONSES_URL, .period_ms = 60000};
    struct api_watch watch = {.server = &server,
                              .path = "/api",
                              .selector = ENDPOINTS_SERVICE_SELECTOR,
                              .reduce = reduce};

    responses_open(script);
    api_watch_start(&watch);
    while (responses.len > 0 || watch.transfer.curl != nullptr) {
        if (watch.transfer.curl == nullptr)
            loop_set_timer(&watch.timer, 0); /* skips the pause */
        loop_run(LOOP_NEVER);
        assert(*watch.error == '\0' || *watch.version == '\0');
    }
    api_watch_stop(&watch);
    return watch.objects;
}

static void check_instances(const json_t *service, json_t *all_slices)
{
    json_auto_t *slices = json_array();
    json_auto_t *instances = nullptr;
    const char *key;
    json_t *value;

    json_object_foreach(all_slices, key, value)
    {
        if (json_equal(json_object_get(value, "service"), json_object_get(service, "service")))
            json_array_append(slices, value);
    }
    instances = endpoints_make_instances(service, slices);
    json_object_foreach(instances, key, value)
    {
        json_auto_t *answer = json_read(bytes_of_str(json_string_value(value)));

        assert(json_is_object(answer));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes script = bytes_of((const char *)data, size);
    json_auto_t *services = nullptr;
    json_auto_t *slices = nullptr;
    const char *key;
    json_t *service;

    if (size > RESPONSES_BYTES_MAX)
        return 0;
    report_errors_to(ignore_error);
    services = read_objects(script, reduce_service);
    slices = read_objects(script, endpoints_reduce_slice);
    json_object_foreach(services, key, service) check_instances(service, slices);
    return 0;
}
