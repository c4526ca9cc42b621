/* The options of the Redis port, and the table through which the broker calls this module. */
#define OPTIONS_STRUCT struct redis_options

#include "lib/json/doc.h"
#include "lib/nats/server_info.h"
#include "lib/settings/shared_options.h"
#include "node/protocols/redis/redis_client.h"
#include "node/protocols/redis/subscriber_count.h"

#include <stdio.h>

#define SEPARATOR_ADVICE                                                                           \
    "Redis clients of the two nodes miss each other's messages; give all nodes the same "          \
    "redis.separator"

static const struct option option_rows[] = {
    {"redis.listen", NULL, NULL, NULL, 0, OPTION_LISTEN, 0, .default_label = "disabled",
     .help = "Host and port for Redis clients, in the format of listen. Sets redis.host and "
             "redis.port"},
    {"redis.host", "net", NULL, NULL, 0, OPTION_TEXT, FIELD(port.host), .default_text = "0.0.0.0",
     .default_label = "the value of host; 127.0.0.1 without a login",
     .help = "Listen for Redis clients on this address or host name"},
    {"redis.port", NULL, "redis_port", "<port>", 0, OPTION_INTEGER, FIELD(port.port), .min = -1,
     .max = 65535, .default_label = "disabled",
     .help = "Let Redis clients publish and subscribe on this port; 6379 is usual, and -1 picks a "
             "free one"},
    {"redis.advertise", NULL, NULL, NULL, 0, OPTION_ADDRESS, FIELD(port.advertise),
     .default_label = "the address it listens on", .is_reloadable = true,
     .help = "Address that lookup daemons advertise to Redis clients"},
    {"redis.no_auth_user", NULL, NULL, NULL, 0, OPTION_TEXT, FIELD(port.no_auth_user),
     .default_label = "the value of no_auth_user", .is_reloadable = true,
     .help = "Treat Redis clients that do not authenticate as this user"},
    {"redis.separator", NULL, NULL, NULL, 0, OPTION_CHOICE, FIELD(separator), .choices = ". :",
     .help = "Character in channel names that maps to the dot in subjects. Must be the same on all "
             "nodes"},
    {"redis.refuse_unsupported", NULL, NULL, NULL, 0, OPTION_CHOICE, FIELD(port.refuse_unsupported),
     .choices = REFUSE_UNSUPPORTED_CHOICES, .is_reloadable = true,
     .help = "Disconnect clients that need unsupported features: \"harmful\" disconnects those "
             "that use keys, scripts or keyspace events, and \"all\" also those that get a partial "
             "PUBSUB NUMPAT"},
    {"redis.no_tls", NULL, NULL, NULL, 0, OPTION_BOOL, FIELD(port.no_tls),
     .help = "Serve Redis without TLS. Otherwise the top-level tls block applies to this port, "
             "unless it has its own"},
    TLS_OPTIONS_WITH_TIMEOUT("redis.tls.", 0, port.tls, TLS_NO_FLAG, 30 * SECONDS),
    {0},
};

static const struct unsupported_option unsupported[] = {
    {"redis.authorization redis.password redis.requirepass",
     .feature = "separate authentication on the Redis port",
     .instead = "set a token or users in authorization, outside this block"},
    {"redis.tls.verify_and_map", .feature = "certificates that name users on the Redis port only",
     .instead = "set verify here, and verify_and_map in tls"},
    TLS_UNSUPPORTED("redis.tls."),
    {0},
};

static void describe(const struct options *options, struct server_info *info)
{
    if (redis_options(options)->port.port != 0)
        info->redis.separator = redis_separator(options);
}

static void put_varz(const struct options *options, struct doc *doc)
{
    doc_str(doc, "separator", redis_separator(options));
}

static bool has_other_separator(struct link_view other)
{
    const struct options *options = shard_view(other.shard).options;
    const char *theirs = other.info->redis.separator;

    return redis_options(options)->port.port != 0 && theirs != NULL &&
           strcmp(theirs, redis_separator(options)) != 0;
}

static void compare_separators(struct link *link)
{
    struct link_view other = link_view(link);

    if (has_other_separator(other)) {
        log_ratelimited(LOG_WARN, "redis.separator_differs",
                        "peer=\"%s\" theirs=\"%.8s\" ours=\"%s\" text=\"" SEPARATOR_ADVICE "\"",
                        other.name, other.info->redis.separator,
                        redis_separator(shard_view(other.shard).options));
    }
}

static const char *find_problem(const struct shard *home)
{
    struct redis_node *node = module_state(home, redis_slot);
    struct link *link = link_next(home, NULL);

    while (link != NULL && !has_other_separator(link_view(link)))
        link = link_next(home, link);
    if (link == NULL)
        return NULL;
    snprintf(node->problem, sizeof node->problem,
             "Node %.64s has another separator. " SEPARATOR_ADVICE ".", link_view(link).name);
    return node->problem;
}

static const struct protocol protocols[] = {
    {.name = "redis",
     .label = "redis",
     .scheme = "redis",
     .tls_scheme = "rediss",
     .connection_type = CONNECTION_REDIS,
     .urls_name = "urls",
     .urls_offset = offsetof(struct server_info, redis.urls),
     .has_interactive_login = true,
     .follows_verify_and_map = true,
     .is_single_threaded = true,
     .format = &redis_message_format,
     .state_bytes = sizeof(struct redis_client),
     .put_varz = put_varz,
     .input = redis_input,
     .need = redis_need,
     .send_error = redis_send_error,
     .resumed = redis_resumed,
     .end = redis_end},
    {0},
};

const struct module redis_module = {
    .section = "Redis clients",
    .options = option_rows,
    .options_bytes = sizeof(struct redis_options),
    .unsupported = unsupported,
    .state_bytes = sizeof(struct redis_node),
    .problem = find_problem,
    .describe = describe,
    .link_opened = compare_separators,
    .link_closed = subscriber_count_link_closed,
    .on_line = subscriber_count_on_line,
    .protocols = protocols,
};
