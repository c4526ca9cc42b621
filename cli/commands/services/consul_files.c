#include "cli/commands/services/consul_files.h"

#include "cli/base/report.h"
#include "cli/client/micro_service.h"
#include "cli/commands/services/hcl.h"
#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/base/suggest.h"
#include "lib/base/text_file.h"
#include "lib/json/read.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>

/* Parsed JSON takes up to 80 times its size. */
#define FILE_BYTES_MAX ((size_t)1 << 20)
#define DIR_BYTES_MAX ((size_t)4 << 20)

/* Consul's defaults. */
#define NETWORK_TIMEOUT_MS 10000
#define PROGRAM_TIMEOUT_MS 30000

enum field_kind {
    IGNORED,
    UNSUPPORTED,
    MISPLACED,
    TEXT,
    TEXT_LIST,
    TEXT_MAP,
    NUMBER,
    FLAG,
    DURATION,
    OBJECTS
};

static const char *const expected_values[] = {[TEXT] = "a string",
                                              [TEXT_LIST] = "an array of strings",
                                              [TEXT_MAP] = "an object of strings",
                                              [NUMBER] = "a number from 0 to 65535",
                                              [FLAG] = "true or false",
                                              [DURATION] = "a duration such as \"10s\"",
                                              [OBJECTS] = "an object or an array of objects"};

/* A table ends with a row without a name, which applies to all other fields. */
struct field {
    const char *name;
    enum field_kind kind;
};

/* clang-format off */
/* Checks outside of a service can fail services. The fields without a row configure Consul's agent. */
static const struct field file_fields[] = {
    {"service", OBJECTS}, {"services", OBJECTS}, {"check", UNSUPPORTED}, {"checks", UNSUPPORTED},
    {"name", MISPLACED}, {"id", MISPLACED}, {"address", MISPLACED}, {"port", MISPLACED}, {"tags", MISPLACED},
    {"meta", MISPLACED}, {NULL, IGNORED}};

static const struct field service_fields[] = {
    {"name", TEXT}, {"id", TEXT}, {"address", TEXT}, {"port", NUMBER}, {"tags", TEXT_LIST}, {"meta", TEXT_MAP},
    {"check", OBJECTS}, {"checks", OBJECTS}, {"enable_tag_override", IGNORED}, {"locality", IGNORED},
    {"tagged_addresses", IGNORED}, {"token", IGNORED}, {"weights", IGNORED}, {NULL, UNSUPPORTED}};

static const struct field check_fields[] = {
    {"http", TEXT}, {"tcp", TEXT}, {"args", TEXT_LIST}, {"method", TEXT}, {"tls_skip_verify", FLAG},
    {"interval", DURATION}, {"timeout", DURATION}, {"failures_before_critical", NUMBER},
    {"id", IGNORED}, {"check_id", IGNORED}, {"name", IGNORED}, {"notes", IGNORED}, {"service_id", IGNORED},
    {"status", IGNORED}, {"token", IGNORED}, {"output_max_size", IGNORED}, {"success_before_passing", IGNORED},
    {"failures_before_warning", IGNORED}, {"deregister_critical_service_after", IGNORED}, {NULL, UNSUPPORTED}};
/* clang-format on */

struct reader {
    const char *path;
    const char *address;
    json_t *services; /* of all files so far */
    size_t *bytes;    /* of all files so far */
    json_t *ignored;  /* its keys are the fields for this file's warning */
};

/* --- fields ----------------------------------------------------------------------------------- */

/* Consul accepts both "tls_skip_verify" and "TLSSkipVerify". */
static bool is_same_key(const char *a, const char *b)
{
    for (;; a++, b++) {
        a += strspn(a, "_");
        b += strspn(b, "_");
        if (*a == '\0' || tolower((unsigned char)*a) != tolower((unsigned char)*b))
            return *a == *b;
    }
}

static bool resembles_service(struct bytes key)
{
    return word_is_similar(bytes_of_str("service"), key) ||
           word_is_similar(bytes_of_str("services"), key);
}

static bool is_empty(const json_t *value)
{
    return !json_is_true(value) && json_number_value(value) == 0 &&
           json_string_length(value) + json_array_size(value) + json_object_size(value) == 0;
}

static bool has_only(json_t *container, json_type type)
{
    for (size_t i = 0; i < json_array_size(container); i++) {
        if (json_typeof(json_array_get(container, i)) != type)
            return false;
    }
    for (void *at = json_object_iter(container); at != NULL;
         at = json_object_iter_next(container, at)) {
        if (json_typeof(json_object_iter_value(at)) != type)
            return false;
    }
    return true;
}

/* Returns a new reference, or NULL if <value> is invalid. Durations become milliseconds, and OBJECTS an array. */
static json_t *convert(json_t *value, enum field_kind kind)
{
    json_int_t number = json_integer_value(value);
    int64_t ns;

    if (kind == DURATION && json_is_string(value) &&
        conf_parse_duration(bytes_of_str(json_string_value(value)), &ns) && ns >= 0)
        return json_integer(ns / (int64_t)CLOCK_NS_PER_MS);
    if (kind == OBJECTS && json_is_object(value))
        return json_pack("[O]", value);
    if ((kind == TEXT && json_is_string(value)) || (kind == FLAG && json_is_true(value)) ||
        (kind == NUMBER && number > 0 && number <= UINT16_MAX) ||
        (kind == TEXT_LIST && json_is_array(value) && has_only(value, JSON_STRING)) ||
        (kind == TEXT_MAP && json_is_object(value) && has_only(value, JSON_STRING)) ||
        (kind == OBJECTS && json_is_array(value) && has_only(value, JSON_OBJECT)))
        return json_incref(value);
    return NULL;
}

/* Copies the fields that natter uses to <out>, with the names of <table>. <prefix> is for messages. */
static bool read_fields(struct reader *r, json_t *object, const struct field *table,
                        const char *prefix, json_t *out)
{
    const char *key;
    json_t *value;

    json_object_foreach(object, key, value)
    {
        const struct field *field = table;
        char name[100];

        while (field->name != NULL && !is_same_key(key, field->name))
            field++;
        snprintf(name, sizeof name, "%s%s", prefix, key);
        if (is_empty(value))
            continue;
        /* If this typing error were ignored, a reload would deregister the service. */
        if (field->kind == IGNORED && table == file_fields && resembles_service(bytes_of_str(key)))
            return report_error("%s: unknown field %s; did you mean service?", r->path, name);
        if (field->kind == IGNORED)
            json_object_set_new(r->ignored, name, json_true());
        else if (field->kind == MISPLACED)
            return report_error("%s: %s must be inside a service", r->path, name);
        else if (field->kind == UNSUPPORTED)
            return report_error("%s: %s is not supported", r->path, name);
        else if (json_object_get(out, field->name) != NULL)
            return report_error("%s: %s occurs twice", r->path, name);
        else if (json_object_set_new(out, field->name, convert(value, field->kind)) != 0)
            return report_error("%s: %s must be %s", r->path, name, expected_values[field->kind]);
    }
    return true;
}

/* Returns a new array with the elements of two members, such as "check" and "checks". */
static json_t *join_members(json_t *object, const char *singular, const char *plural)
{
    json_t *all = json_array();

    json_array_extend(all, json_object_get(object, singular));
    json_array_extend(all, json_object_get(object, plural));
    return all;
}

/* --- services --------------------------------------------------------------------------------- */

static bool add_check(struct reader *r, json_t *given, json_t *checks)
{
    json_auto_t *check = json_object();
    const char *tcp;
    const char *http;
    const char *method;

    if (!read_fields(r, given, check_fields, "service.check.", check))
        return false;
    tcp = json_read_text_or_null(check, "tcp");
    if (tcp != NULL && *tcp == ':') {
        json_object_set_new(check, "tcp", json_sprintf("localhost%s", tcp));
        tcp = json_read_text_or_null(check, "tcp");
    }
    http = json_read_text_or_null(check, "http");
    method = json_read_text_or_null(check, "method");
    if ((tcp != NULL) + (http != NULL) + (json_object_get(check, "args") != NULL) != 1)
        return report_error("%s: service.check needs exactly one of http, tcp and args", r->path);
    if (json_read_signed(check, "interval") == 0)
        return report_error("%s: service.check.interval is missing", r->path);
    if (method != NULL && strcmp(method, "GET") != 0)
        return report_error("%s: service.check.method must be GET", r->path);
    if (tcp != NULL &&
        (strchr(tcp, ':') == NULL || strchr(tcp, '/') != NULL || !transfer_is_url(tcp)))
        return report_error("%s: service.check.tcp must be HOST:PORT, with a numeric port",
                            r->path);
    if (http != NULL && !transfer_is_url(http))
        return report_error("%s: service.check.http must be %s", r->path, HEALTH_CHECK_URL_RULES);
    return json_array_append(checks, check) == 0;
}

/* Returns new metadata, or NULL after reporting an error. */
static json_t *read_metadata(struct reader *r, json_t *service)
{
    static const char *const reserved[] = {"service.meta.address", "service.meta.port",
                                           "service.meta.tags"};
    const char *address = json_read_text_or_null(service, "address");
    json_t *tags = json_object_get(service, "tags");
    json_auto_t *metadata = json_object();

    json_object_update(metadata, json_object_get(service, "meta"));
    for (size_t i = 0; i < sizeof reserved / sizeof reserved[0]; i++) {
        if (json_object_del(metadata, strrchr(reserved[i], '.') + 1) == 0)
            json_object_set_new(r->ignored, reserved[i], json_true());
    }
    if (address != NULL && !micro_service_is_host(address)) {
        report_error("%s: service.address must be a host name or an IP address that clients can "
                     "connect to",
                     r->path);
        return NULL;
    }
    if (micro_service_add_metadata(metadata, address != NULL ? address : r->address,
                                   (uint32_t)json_read_number(service, "port"), tags))
        return json_incref(metadata);
    report_error("%s: service.tags and service.meta: %s", r->path, MICRO_SERVICE_METADATA_RULES);
    return NULL;
}

static bool add_service(struct reader *r, json_t *given)
{
    json_auto_t *service = json_object();
    json_auto_t *checks = json_array();
    json_auto_t *given_checks = NULL;
    json_t *metadata;
    char what[PATH_MAX + sizeof ": service.name"];
    const char *name;
    const char *id;

    if (!read_fields(r, given, service_fields, "service.", service))
        return false;
    name = json_read_text(service, "name");
    id = json_object_get(service, "id") != NULL ? json_read_text(service, "id") : name;
    snprintf(what, sizeof what, "%s: service.name", r->path);
    if (!micro_service_check_name(what, name))
        return false;
    if (json_object_get(r->services, id) != NULL)
        return report_error("%s: service.id: another service also has the id '%s'", r->path, id);
    given_checks = join_members(service, "check", "checks");
    for (size_t i = 0; i < json_array_size(given_checks); i++) {
        json_t *check = json_array_get(given_checks, i);

        if (!is_empty(check) && !add_check(r, check, checks))
            return false;
    }
    if (json_array_size(checks) > HEALTH_CHECKS_MAX)
        return report_error("%s: service.checks has more than %d checks", r->path,
                            HEALTH_CHECKS_MAX);
    metadata = read_metadata(r, service);
    return metadata != NULL &&
           json_object_set_new(r->services, id,
                               json_pack("{s:s, s:o, s:O}", "name", name, "metadata", metadata,
                                         "checks", checks)) == 0;
}

bool consul_files_get_check(const json_t *check, struct health_check *out)
{
    const json_t *args = json_object_get(check, "args");
    char **program = args != NULL ? calloc(json_array_size(args) + 1, sizeof *program) : NULL;

    for (size_t i = 0; program != NULL && i < json_array_size(args); i++)
        program[i] = (char *)(uintptr_t)json_string_value(json_array_get(args, i));
    *out = (struct health_check){.tcp = json_read_text_or_null(check, "tcp"),
                                 .url = json_read_text_or_null(check, "http"),
                                 .program = program,
                                 .skips_verify = json_object_get(check, "tls_skip_verify") != NULL,
                                 .allows_warning = true,
                                 .failures =
                                     (uint32_t)json_read_number(check, "failures_before_critical"),
                                 .interval_ms = json_read_signed(check, "interval"),
                                 .timeout_ms = json_read_signed(check, "timeout")};
    if (out->timeout_ms == 0)
        out->timeout_ms = args != NULL ? PROGRAM_TIMEOUT_MS : NETWORK_TIMEOUT_MS;
    return args == NULL || program != NULL;
}

/* --- files ------------------------------------------------------------------------------------ */

static bool read_file(struct reader *r, bool is_hcl)
{
    const char *reason;
    TEXT_FILE_AUTO char *text = text_file_read(r->path, FILE_BYTES_MAX, TEXT_FILE_REGULAR, &reason);
    json_error_t error = {};
    json_auto_t *document = NULL;
    json_auto_t *fields = json_object();
    json_auto_t *services = NULL;

    if (text == NULL)
        return report_error("cannot read %s: %s", r->path, reason);
    *r->bytes += strlen(text);
    if (*r->bytes > DIR_BYTES_MAX)
        return report_error("%s: together, the files are too large; the limit is %zu MiB", r->path,
                            DIR_BYTES_MAX >> 20);
    if (text[strspn(text, " \t\r\n")] == '\0') {
        report_notice("%s: warning: skipping the file, because it is empty", r->path);
        return true;
    }
    document = is_hcl ? hcl_read(bytes_of_str(text), &error)
                      : json_loads(text, JSON_REJECT_DUPLICATES, &error);
    if (document == NULL) {
        const char *quote = strstr(error.text, " near '"); /* it may be a token */

        return report_error("%s:%d: %.*s", r->path, error.line > 0 ? error.line : 1,
                            quote != NULL ? (int)(quote - error.text) : JSON_ERROR_TEXT_LENGTH,
                            error.text);
    }
    if (!json_is_object(document))
        return report_error("%s: expected a JSON object", r->path);
    if (!read_fields(r, document, file_fields, "", fields))
        return false;
    if (json_is_true(json_object_get(json_object_get(document, "dns_config"), "only_passing"))) {
        report_notice(
            "%s: warning: natter has no dns_config.only_passing, so DNS serves an instance "
            "whose script exits with 1; let such scripts exit with 2",
            r->path);
    }
    services = join_members(fields, "service", "services");
    for (size_t i = 0; i < json_array_size(services); i++) {
        if (!add_service(r, json_array_get(services, i)))
            return false;
    }
    return true;
}

static void warn_about_ignored(const struct reader *r)
{
    char room[REPORT_LINE_MAX];
    struct buffer names = buffer_over(room, sizeof room);

    for (void *at = json_object_iter(r->ignored); at != NULL;
         at = json_object_iter_next(r->ignored, at))
        buffer_printf(&names, "%s%s", names.len > 0 ? ", " : "", json_object_iter_key(at));
    if (names.len > 0)
        report_notice("%s: warning: ignoring %.*s", r->path, BYTES_ARG(buffer_bytes(&names)));
}

/* Like Consul, skips directories and files with other extensions. */
static bool read_entry(const char *dir, const char *name, const char *address, json_t *services,
                       size_t *bytes)
{
    const char *extension = strrchr(name, '.');
    char path[PATH_MAX];
    json_auto_t *ignored = json_object();
    struct reader r = {
        .path = path, .address = address, .services = services, .bytes = bytes, .ignored = ignored};
    struct stat file;
    bool is_hcl;

    snprintf(path, sizeof path, "%s/%s", dir, name);
    if (extension == NULL || (stat(path, &file) == 0 && !S_ISREG(file.st_mode)))
        return true;
    is_hcl = strcmp(extension, ".hcl") == 0;
    if ((is_hcl || strcmp(extension, ".json") == 0) && !read_file(&r, is_hcl))
        return false;
    warn_about_ignored(&r);
    return true;
}

json_t *consul_files_read(const char *dir, const char *address)
{
    json_auto_t *services = json_object();
    struct dirent **entries = NULL;
    int count = scandir(dir, &entries, NULL, alphasort);
    bool is_valid = count >= 0 || report_error("cannot read %s: %s", dir, strerror(errno));
    size_t bytes = 0;

    for (int i = 0; i < count; i++) {
        is_valid &= bytes <= DIR_BYTES_MAX &&
                    read_entry(dir, entries[i]->d_name, address, services, &bytes);
        free(entries[i]);
    }
    free(entries);
    return is_valid ? json_incref(services) : NULL;
}
