/* The options of the MQTT port, and the table through which the broker calls this module. */
#define OPTIONS_STRUCT struct mqtt_options

#include "lib/nats/server_info.h"
#include "lib/nats/subject.h"
#include "lib/settings/checks.h"
#include "lib/settings/settings.h"
#include "lib/settings/shared_options.h"
#include "lib/websocket/websocket_upgrade.h"
#include "node/config/read/auth_read.h"
#include "node/protocols/mqtt/mqtt_client.h"
#include "node/protocols/mqtt/mqtt_topics.h"

struct mqtt_options {
    struct port_settings port; /* first */
    bool is_on_websocket;
    char *user; /* this and the next two make port.auth */
    char *password;
    char *token;
    int64_t max_retained_bytes;
};

static const struct option option_rows[] = {
    {"mqtt.listen", NULL, NULL, NULL, 0, OPTION_LISTEN, 0, .default_label = "disabled",
     .help =
         "Host and port for MQTT clients, in the format of listen. Sets mqtt.host and mqtt.port"},
    {"mqtt.host", "net", NULL, NULL, 0, OPTION_TEXT, FIELD(port.host), .default_text = "0.0.0.0",
     .default_label = "the value of host; 127.0.0.1 without a login",
     .help = "Listen for MQTT clients on this address or host name"},
    {"mqtt.port", NULL, "mqtt_port", "<port>", 0, OPTION_INTEGER, FIELD(port.port), .min = -1,
     .max = 65535, .default_label = "disabled",
     .help = "Listen for MQTT clients on this port; 1883 is usual, or 8883 with TLS, and -1 picks "
             "a free one"},
    {"mqtt.no_auth_user", NULL, NULL, NULL, 0, OPTION_TEXT, FIELD(port.no_auth_user),
     .default_label = "the value of no_auth_user", .is_reloadable = true,
     .help = "Treat MQTT clients without credentials as this user"},
    {"mqtt.authorization.user", "username", NULL, NULL, 0, OPTION_TEXT, FIELD(user),
     .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help =
         "Require MQTT clients to authenticate as this user, in place of the global user or token"},
    {"mqtt.authorization.password", "pass", NULL, NULL, 0, OPTION_TEXT, FIELD(password),
     .is_secret = true, .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help = "Password of the MQTT user, in plain text or as a bcrypt hash"},
    {"mqtt.authorization.token", NULL, NULL, NULL, 0, OPTION_TEXT, FIELD(token), .is_secret = true,
     .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help = "Require MQTT clients to send this password, with any user name"},
    {"mqtt.authorization.timeout", NULL, NULL, NULL, 0, OPTION_DURATION,
     FIELD(port.auth_timeout_ns), .min = 0, .max = DURATION_MAX, .seconds = SECONDS_ACCEPTED,
     .default_number = INT64_C(30000000000), .is_reloadable = true,
     .help = "Time limit for an MQTT client to send CONNECT; 0 means the timeout in authorization"},
    {"mqtt.max_retained_bytes", NULL, NULL, NULL, 0, OPTION_SIZE, FIELD(max_retained_bytes),
     .default_number = INT64_C(64) << 20, .min = 0, .max = INT64_C(1) << 40, .is_reloadable = true,
     .help = "Maximum total size of retained messages per account. 0 disables retained messages"},
    {"mqtt.refuse_unsupported", NULL, NULL, NULL, 0, OPTION_CHOICE, FIELD(port.refuse_unsupported),
     .choices = REFUSE_UNSUPPORTED_CHOICES, .is_reloadable = true,
     .help = "Reject clients that need unsupported features: \"harmful\" rejects those that "
             "request a persistent session, and \"all\" also those that subscribe at QoS 1 or 2"},
    {"mqtt.no_tls", NULL, NULL, NULL, 0, OPTION_BOOL, FIELD(port.no_tls),
     .help = "Serve MQTT without TLS. Otherwise the top-level tls block applies to this port, "
             "unless it has its own"},
    /* A microcontroller on a mobile network needs many seconds for a handshake. */
    TLS_OPTIONS_WITH_TIMEOUT("mqtt.tls.", 0, port.tls, TLS_NO_FLAG, 30 * SECONDS),
    {"mqtt.tls.verify_and_map", NULL, NULL, NULL, 0, OPTION_BOOL, FIELD(port.tls_names_users),
     .help = "Authenticate MQTT clients by their certificate. Implies verify"},
    {"websocket.mqtt", NULL, NULL, NULL, 0, OPTION_BOOL, FIELD(is_on_websocket),
     .help = "Also serve MQTT at /mqtt on the WebSocket port. Requires mqtt.port"},
    {0},
};

static const struct unsupported_option unsupported[] = {
    {"mqtt.ack_wait mqtt.ackwait mqtt.max_ack_pending mqtt.max_pending mqtt.max_inflight "
     "mqtt.js_api_timeout mqtt.api_timeout mqtt.js_domain mqtt.stream_replicas "
     "mqtt.consumer_replicas mqtt.consumer_memory_storage mqtt.consumer_inactive_threshold "
     "mqtt.consumer_auto_cleanup",
     .ignored = "natter-node stores no sessions, so a device misses the messages that are "
                "published while it is offline"},
    {"mqtt.reject_qos2_publish mqtt.downgrade_qos2_subscribe",
     .ignored = "the node accepts every QoS, and delivers with QoS 0"},
    TLS_UNSUPPORTED("mqtt.tls."),
    {0},
};

static struct mqtt_options *mqtt_options(const struct options *options)
{
    return options_of_module(options, mqtt_slot);
}

static void report_auth_error(void *arg, struct conf_place place, const char *text)
{
    reading_report(arg, true, place, "%s", text);
}

/* Builds the port's own login from mqtt.authorization. As in nats-server, that block cannot be combined with a list of
 * users, who have accounts and permissions. */
static void build_auth(struct reading *r, const struct options *o, struct mqtt_options *own)
{
    struct conf_place place =
        reading_place(r, "mqtt.authorization.user", "mqtt.authorization.token");
    struct auth_listener listener = {.complain = report_auth_error, .arg = r};

    if (own->user[0] == '\0' && own->token[0] == '\0')
        return;
    if (o->auth->kind == AUTH_USERS || o->auth->authority != NULL) {
        reading_report(
            r, true, place,
            "mqtt.authorization: a user or token here cannot be combined with other users; "
            "add a user with allowed_connection_types: [MQTT] to those");
        return;
    }
    if (!auth_asks(o->auth)) {
        reading_report(r, false, place,
                       "mqtt.authorization: NATS clients reach the same topics without "
                       "authentication; add an authorization block outside mqtt");
    }
    own->port.auth = auth_build(&(struct auth_sources){.slow_subscribers = o->slow_subscribers,
                                                       .user = own->user,
                                                       .password = own->password,
                                                       .token = own->token},
                                &listener);
}

static void derive(struct reading *r, struct options *o)
{
    struct mqtt_options *own = mqtt_options(o);

    build_auth(r, o, own);
    o->retained_bytes_max = own->port.port == 0 ? 0 : own->max_retained_bytes;
}

static void check_options(struct reading *r, const struct options *o)
{
    const struct mqtt_options *own = mqtt_options(o);

    check_authorization(r, "mqtt", own->user, own->password);
    if (own->port.port == 0 && own->is_on_websocket) {
        reading_report(r, true, reading_place(r, "websocket.mqtt", NULL),
                       "websocket.mqtt needs an mqtt block with a port");
    }
    if (own->port.port != 0 && o->jetstream != NULL && auth_is_on(o->jetstream)) {
        reading_report(r, false, o->jetstream->key_place,
                       "mqtt: natter-node stores no sessions in JetStream, so a device misses the "
                       "messages that are published while it is offline");
    }
}

static void release(struct options *options)
{
    auth_free(mqtt_options(options)->port.auth);
    mqtt_options(options)->port.auth = NULL;
}

/* Detects a subject in the configuration that was written as an MQTT topic by mistake, and appends the subject that was
 * meant. For example, a permission that denies "secret/#" denies nothing useful: it must be "secret.>". Without a
 * wildcard, as in "secret/door", we suspect a mistake only if the node has an MQTT port. A slash after '{' does not
 * count, since a template may name a token's claim that has slashes. */
static void respell(const struct options *options, struct bytes rule, struct buffer *out)
{
    char *room = buffer_reserve(out, MQTT_SUBJECT_BYTES_MAX(rule.len));
    struct mqtt_subjects subjects;
    struct bytes topic;
    bool is_topic;

    /* With a blank or a NATS wildcard, the rule is hardly meant as a topic. */
    if (room == NULL || strpbrk(rule.data, " *>") != NULL)
        return;
    is_topic = mqtt_options(options)->port.port != 0 &&
               rule.data[strcspn(rule.data, "./{")] == '/' &&
               !mqtt_subject_to_topic(rule, room, &topic);
    if (mqtt_filter_to_subjects(rule, room, &subjects) &&
        (is_topic || subject_has_wildcard(subjects.subject))) {
        memmove(room, subjects.subject.data, subjects.subject.len);
        out->len += subjects.subject.len;
    }
}

static void describe(const struct options *options, struct server_info *info)
{
    info->client_ids = mqtt_options(options)->port.port != 0;
}

static bool is_on_websocket(const struct options *options)
{
    return mqtt_options(options)->is_on_websocket;
}

static bool open_module(struct shard *home)
{
    struct mqtt_node *node = module_state(home, mqtt_slot);

    node->ids.lock.callbacks = module_lock_callbacks(home);
    node->has_port = mqtt_options(shard_view(home).options)->port.port != 0;
    return true;
}

static bool takes_over_id(struct client *c, const struct user *user)
{
    return ((const struct mqtt_client *)client_state(c))->knows_id &&
           client_ids_takes_over(c, user);
}

#define ON_BOTH_PORTS                                                                              \
    .name = "mqtt", .logs_in_first = true, .name_is_id = true, .has_subscription_flags = true,     \
    .has_will = true, .repeats_messages = true, .format = &mqtt_message_format,                    \
    .state_bytes = sizeof(struct mqtt_client), .input = mqtt_input, .need = mqtt_need,             \
    .may_have_message = mqtt_may_have_message, .send_error = mqtt_send_error,                      \
    .silence_ns = mqtt_silence_ns, .end = mqtt_end, .resumed = mqtt_resumed,                       \
    .takes_over = takes_over_id

static const struct protocol protocols[] = {
    {ON_BOTH_PORTS, .label = "mqtt", .scheme = "mqtt", .tls_scheme = "mqtts",
     .connection_type = CONNECTION_MQTT, .allows_non_tls = true, .respell = respell},
    {ON_BOTH_PORTS, .label = "mqtt_websocket", .scheme = "ws", .tls_scheme = "wss",
     .connection_type = CONNECTION_MQTT_WEBSOCKET, .is_served = is_on_websocket,
     .claims = websocket_upgrade_is_mqtt},
    {0},
};

const struct module mqtt_module = {
    .section = "MQTT clients",
    .options = option_rows,
    .options_bytes = sizeof(struct mqtt_options),
    .unsupported = unsupported,
    .check = check_options,
    .derive = derive,
    .release = release,
    .state_bytes = sizeof(struct mqtt_node),
    .fini = client_ids_fini,
    .open = open_module,
    .stop = mqtt_wills_stop,
    .turn_end = mqtt_wills_turn_end,
    .due_ns = mqtt_wills_due_ns,
    .problem = mqtt_wills_problem,
    .drain = mqtt_wills_drain,
    .link_opened = client_ids_link_opened,
    .describe = describe,
    .on_line = client_ids_on_line,
    .protocols = protocols,
};
