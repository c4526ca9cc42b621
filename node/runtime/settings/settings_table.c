#include "node/runtime/settings/settings_table.h"

#include "lib/base/ip_network.h"
#include "lib/process/health_check.h"
#include "lib/settings/shared_options.h"
#include "node/broker/shard/broker.h"
#include "node/config/options.h"
#include "node/runtime/settings/port_access.h"

#define KIB INT64_C(1024)
#define MIB (KIB * 1024)
#define GIB (MIB * 1024)

enum section {
    SECTION_SERVER,
    SECTION_TLS,
    SECTION_WEBSOCKET,
    SECTION_MONITORING,
    SECTION_RESOURCES,
    SECTION_LOG,
    SECTION_ACCESS,
    SECTION_LIMITS,
    SECTION_TIME,
    SECTION_CLUSTER,
    SECTION_LEAFNODES,
    SECTION_COUNT
};

static const char *const sections[SECTION_COUNT] = {
    [SECTION_SERVER] = "Server",
    [SECTION_TLS] = "Encryption",
    [SECTION_WEBSOCKET] = "WebSocket",
    [SECTION_MONITORING] = "Monitoring",
    [SECTION_RESOURCES] = "Threads and memory",
    [SECTION_LOG] = "Logging",
    [SECTION_ACCESS] = "Authentication and accounts",
    [SECTION_LIMITS] = "Limits",
    [SECTION_TIME] = "Timeouts and shutdown",
    [SECTION_CLUSTER] = "Cluster",
    [SECTION_LEAFNODES] = "Leaf nodes",
};

static const struct option_word handshake_words[] = {
    {"false", 0},
    {"no", 0},
    {"off", 0},
    {"true", TLS_FIRST_ALWAYS},
    {"yes", TLS_FIRST_ALWAYS},
    {"on", TLS_FIRST_ALWAYS},
    {"auto", 50 * MILLISECONDS},
    {"auto_fallback", 50 * MILLISECONDS},
    {NULL, 0},
};

/* Each row is a struct option (lib/settings/program.h). Its first columns have no designators:
 *
 *     {name in the file, aliases, flags, the flag's argument in --help, section, type, FIELD(in struct options), ...}
 *
 * Aliases and flags are separated by spaces: "p port" means -p and --port. A row of OPTION_LISTEN has no field,
 * because it sets the host and port beside it. An OPTION_TREE keeps its block unparsed, for settings_derive(). An
 * option without <is_reloadable> needs a restart. Macros such as TLS_OPTIONS() add several rows
 * (lib/settings/shared_options.h). */
static const struct option options_table[] = {
    /* server */
    {"listen", NULL, NULL, NULL, SECTION_SERVER, OPTION_LISTEN, 0, .default_label = "0.0.0.0:4222",
     .help = "Host and port for clients: \"0.0.0.0:4222\", \"[::1]:4222\", \":4222\" or 4222. Sets "
             "host and port"},
    {"host", "net", "a addr net", "<host>", SECTION_SERVER, OPTION_TEXT, FIELD(host),
     .default_text = "0.0.0.0",
     .help = "Listen for clients on this address or host name. It is also the default of [all "
             "other ports](../guides/security.md#listening-addresses)"},
    {"port", NULL, "p port", "<port>", SECTION_SERVER, OPTION_INTEGER, FIELD(port),
     .default_number = 4222, .min = -1, .max = 65535, .zero_is_default = true,
     .help = "Listen for clients on this port; -1 picks a free one"},
    {"proxy_protocol", NULL, NULL, NULL, SECTION_SERVER, OPTION_BOOL, FIELD(proxy_protocol),
     .is_reloadable = true,
     .help = "Accept the PROXY protocol on all client ports, so that load balancers can pass on "
             "client addresses"},
    {"proxy_protocol_from", NULL, NULL, NULL, SECTION_SERVER, OPTION_WORDS,
     FIELD(proxy_protocol_from),
     .default_text =
         "127.0.0.0/8 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 ::1 fc00::/7",
     .default_label = "loopback and private networks", .check_word = ip_network_check,
     .is_reloadable = true,
     .help = "Accept the PROXY protocol only from these addresses and networks, such as "
             "\"10.1.0.0/16\""},
    {"server_name", NULL, "n name server_name", "<name>", SECTION_SERVER, OPTION_TEXT,
     FIELD(server_name), .default_label = "the server ID",
     .help = "Name of this node, unique in the cluster. Up to 255 bytes without spaces"},
    {"server_tags", NULL, NULL, NULL, SECTION_SERVER, OPTION_WORDS, FIELD(server_tags),
     .splits_words = true, .default_label = "none", .is_reloadable = true,
     .help = "Tags of this node, shown in /varz. They are converted to lower case"},
    FILE_OPTIONS(SECTION_SERVER),

    /* encryption */
    {"tls.enable", NULL, "tls", NULL, SECTION_TLS, OPTION_BOOL, FIELD(tls_is_wanted),
     .is_reloadable = true,
     .help =
         "Refuse to start without a certificate. Setting a certificate is enough to enable TLS"},
    TLS_OPTIONS("tls.", SECTION_TLS, tls, TLS_FLAG),
    {"tls.verify_and_map", NULL, NULL, NULL, SECTION_TLS, OPTION_BOOL, FIELD(tls_names_users),
     .is_reloadable = true,
     .help = "Authenticate clients by their certificate, which identifies the user and replaces "
             "the password. Implies verify"},
    {"tls.handshake_first", "first immediate", NULL, NULL, SECTION_TLS, OPTION_DURATION,
     FIELD(tls_first_ns), .min = 0, .max = DURATION_MAX, .words = handshake_words,
     .is_reloadable = true,
     .help = "Perform the TLS handshake before sending INFO. With \"auto\" or a duration, a client "
             "that does not begin the handshake within 50ms, or that duration, receives INFO "
             "unencrypted"},
    {"allow_non_tls", NULL, NULL, NULL, SECTION_TLS, OPTION_BOOL, FIELD(allow_non_tls),
     .is_reloadable = true, .help = "Also accept clients without TLS"},

    /* WebSocket */
    {"websocket.listen", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_LISTEN, 0,
     .default_label = "disabled",
     .help = "Host and port for WebSocket clients, in the format of listen. Sets websocket.host "
             "and websocket.port"},
    {"websocket.host", "net", NULL, NULL, SECTION_WEBSOCKET, OPTION_TEXT, FIELD(websocket_host),
     .default_text = "0.0.0.0", .default_label = "the value of host",
     .help = "Listen for WebSocket clients on this address or host name"},
    {"websocket.port", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_INTEGER, FIELD(websocket_port),
     .min = -1, .max = 65535, .default_label = "disabled",
     .help = "Listen for WebSocket clients on this port; -1 picks a free one"},
    {"websocket.advertise", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_ADDRESS,
     FIELD(websocket_advertise), .default_label = "the address it listens on",
     .is_reloadable = true, .help = "Address to advertise to WebSocket clients"},
    {"websocket.no_tls", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_BOOL, FIELD(websocket_no_tls),
     .help = "Serve WebSocket without TLS. Required if there is no certificate"},
    {"websocket.compression", "compress", NULL, NULL, SECTION_WEBSOCKET, OPTION_BOOL,
     FIELD(websocket_compression), .is_reloadable = true,
     .help = "Compress messages for WebSocket clients that offer permessage-deflate. A reload "
             "affects only new connections"},
    {"websocket.same_origin", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_BOOL,
     FIELD(websocket_login.origins.is_same), .is_reloadable = true,
     .help = "Accept browser clients only if their origin matches the host that they connect to"},
    {"websocket.allowed_origins", "allowed_origin allow_origins allow_origin origins origin", NULL,
     NULL, SECTION_WEBSOCKET, OPTION_WORDS, FIELD(websocket_login.origins.allowed),
     .default_label = "all, with a password or token", .check_word = origin_check,
     .is_reloadable = true,
     .help =
         "Accept browser clients only from these origins, such as \"https://app.example:8443\", "
         "\"https://*.example.com\" or \"capacitor://localhost\", and let them log in anonymously. "
         "\"*\" means all"},
    {"websocket.trusted_proxies", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_WORDS,
     FIELD(websocket_trusted_proxies), .default_label = "none", .check_word = ip_network_check,
     .is_reloadable = true,
     .help = "Take the address of a client from X-Forwarded-For, if the request comes from one of "
             "these addresses and networks"},
    {"websocket.token_cookie", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_TEXT,
     FIELD(websocket_login.token_cookie), .is_reloadable = true,
     .help = "Name of the cookie with a browser's token"},
    {"websocket.jwt_cookie", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_TEXT,
     FIELD(websocket_login.jwt_cookie), .is_reloadable = true,
     .help = "Name of the cookie with a browser's bearer user JWT, in operator mode"},
    {"websocket.user_cookie", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_TEXT,
     FIELD(websocket_login.user_cookie), .is_reloadable = true,
     .help = "Name of the cookie with a browser's user name"},
    {"websocket.pass_cookie", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_TEXT,
     FIELD(websocket_login.pass_cookie), .is_reloadable = true,
     .help = "Name of the cookie with a browser's password"},
    {"websocket.handshake_timeout", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_DURATION,
     FIELD(websocket_timeout_ns), .default_number = 5 * SECONDS, .min = MILLISECONDS,
     .max = DURATION_MAX, .zero_is_default = true, .seconds = SECONDS_WARNED, .is_reloadable = true,
     .help = "WebSocket handshake timeout"},
    {"websocket.ping_interval", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_DURATION,
     FIELD(websocket_ping_interval_ns), .min = 0, .max = DURATION_MAX, .seconds = SECONDS_WARNED,
     .default_label = "the value of ping_interval", .is_reloadable = true,
     .help = "Send a PING to WebSocket clients and leaf nodes that are idle for this long. Many "
             "proxies close idle connections after a minute"},
    {"websocket.max_connection_age", NULL, NULL, NULL, SECTION_WEBSOCKET, OPTION_DURATION,
     FIELD(websocket_max_age_ns), .min = 0, .max = DURATION_MAX, .seconds = SECONDS_WARNED,
     .default_label = "no limit", .is_reloadable = true,
     .help = "Ask the JavaScript client and SSE streams to reconnect after this time, plus or "
             "minus 10%, so that they spread over new nodes"},
    TLS_OPTIONS("websocket.tls.", SECTION_WEBSOCKET, websocket_tls, TLS_NO_FLAG),

    /* monitoring */
    {"http", NULL, NULL, NULL, SECTION_MONITORING, OPTION_LISTEN, 0, .prefix = "http_",
     .default_label = "disabled",
     .help = "Host and port for monitoring over HTTP, in the format of listen. Sets http_host and "
             "http_port"},
    {"http_host", NULL, NULL, NULL, SECTION_MONITORING, OPTION_TEXT, FIELD(http_host),
     .default_label = "the value of host",
     .help = "Serve monitoring on this address or host name. Without it, a node with client logins "
             "shows names of clients and subjects only to localhost"},
    {"http_port", "monitor_port", "m http_port", "<port>", SECTION_MONITORING, OPTION_INTEGER,
     FIELD(http_port), .min = -1, .max = 65535, .default_label = "disabled",
     .help = "Serve monitoring over HTTP on this port; -1 picks a free one. There is no "
             "authentication"},
    {"https", NULL, NULL, NULL, SECTION_MONITORING, OPTION_LISTEN, 0, .prefix = "https_",
     .default_label = "disabled",
     .help = "Host and port for monitoring over HTTPS, in the format of listen. Sets https_host "
             "and https_port"},
    {"https_host", NULL, NULL, NULL, SECTION_MONITORING, OPTION_TEXT, FIELD(https_host),
     .default_label = "the value of host",
     .help = "Serve monitoring over HTTPS on this address or host name"},
    {"https_port", NULL, "ms https_port", "<port>", SECTION_MONITORING, OPTION_INTEGER,
     FIELD(https_port), .min = -1, .max = 65535, .default_label = "disabled",
     .help = "Serve monitoring over HTTPS on this port; -1 picks a free one. It uses the "
             "certificate in tls. There is no authentication"},
    {"http_base_path", NULL, NULL, NULL, SECTION_MONITORING, OPTION_TEXT, FIELD(http_base_path),
     .default_label = "none",
     .help = "Path prefix of all monitoring endpoints, such as \"/natter\""},
    {"no_traffic_stats", NULL, NULL, NULL, SECTION_MONITORING, OPTION_BOOL, FIELD(no_traffic_stats),
     .is_reloadable = true, .is_unstable = true,
     .help = "Disable statistics on the busiest subjects and clients, and on messages without "
             "subscribers"},

    /* threads and memory */
    {"shards", NULL, "shards", "<number>", SECTION_RESOURCES, OPTION_INTEGER, FIELD(shards),
     .min = 0, .max = SHARDS_MAX, .default_label = "one per available CPU",
     .help = "Number of shards (threads that route messages). 0 means one per available CPU, but "
             "at most "
             "one per 48 MiB of max_memory, and follows changes of a container's limits"},
    {"no_polling", NULL, NULL, NULL, SECTION_RESOURCES, OPTION_BOOL, FIELD(no_polling),
     .is_reloadable = true, .is_unstable = true,
     .help = "Disable busy polling. By default, a thread polls for the reply to a request for up "
             "to 50 microseconds before it sleeps"},
    {"max_memory", NULL, "max_memory", "<size>", SECTION_RESOURCES, OPTION_SIZE,
     FIELD(max_memory_bytes), .min = 0, .max = INT64_MAX,
     .default_label = "3/4 of the container's or machine's memory", .is_reloadable = true,
     .help = "Memory limit of the whole node, such as 2gb. Near the limit, the node rejects new "
             "clients, applies backpressure to publishers, or disconnects the slowest consumers. 0 "
             "means the default, which follows changes of that memory. Any other limit must be at "
             "least 8mb"},
    {"max_store_percent", NULL, NULL, NULL, SECTION_RESOURCES, OPTION_INTEGER,
     FIELD(max_store_percent), .default_number = STORE_PERCENT_DEFAULT, .min = 1,
     .max = STORE_PERCENT_MAX, .is_reloadable = true,
     .help = "Percentage of max_memory that is reserved for last values, history and retained "
             "messages. A larger one leaves less room for connections"},

    /* logging */
    LOG_LEVEL_OPTIONS(SECTION_LOG),
    {"trace_verbose", NULL, NULL, NULL, SECTION_LOG, OPTION_BOOL, FIELD(trace_verbose),
     .is_reloadable = true, .help = "Also log protocol lines of the system account. Implies trace"},
    LOG_FILE_OPTIONS(SECTION_LOG),

    /* authentication and accounts */
    {"authorization", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(authorization),
     .is_secret = true, .default_label = "anyone can connect", .is_reloadable = true,
     .help = "Client authentication (users, tokens, keys) and subject permissions. See [the "
             "security guide](../guides/security.md)"},
    {"pod_tokens", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(pod_tokens),
     .default_label = "none", .is_reloadable = true,
     .help = "Token issuers that are checked before those of "
             "[authorization.tokens](../guides/tokens.md). The Helm chart sets them, so that "
             "authorization can be in your own file"},
    {"accounts", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(accounts), .is_secret = true,
     .default_label = "everyone is in the account $G", .is_reloadable = true,
     .help = "Accounts for multi-tenancy, each with its own subjects, users and limits. See [the "
             "accounts guide](../guides/accounts.md)"},
    {"mappings", "maps", NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(mappings),
     .default_label = "none", .is_reloadable = true,
     .help = "Subject mappings of the account $G: messages published to one subject are delivered "
             "to another. See [the accounts guide](../guides/accounts.md)"},
    {"unrouted", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(unrouted),
     .default_label = "none", .is_reloadable = true,
     .help = "Republish messages of the account $G that have no subscriber to other subjects, in "
             "the format of mappings. See [the accounts "
             "guide](../guides/accounts.md#catch-messages-without-subscribers)"},
    {"last_value", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(last_value),
     .default_label = "none", .is_reloadable = true,
     .help =
         "Subjects of the account $G whose last value or message history is stored in memory "
         "for new subscribers: a list of subjects, or of blocks with subject, max_age, history, "
         "presence, grace, versioned, max_messages, max_bytes and max_bytes_per_end_user. See "
         "[retention limits](stored-messages.md#retention-limits)"},
    {"queue_groups", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(queue_groups),
     .default_label = "members are chosen at random", .is_reloadable = true,
     .help = "Queue groups of the account $G that assign messages to members by key: a list of "
             "blocks with subject, group, and one of key_token, key_header and single_active. See "
             "[the reference](work-queues.md#partitioning-by-key)"},
    {"tenants", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(tenants),
     .default_label = "none", .is_reloadable = true,
     .help = "Subjects of the account $G in which the token {{tenant}} names a tenant. Tenants "
             "share the store and work queues fairly, and their usage is counted. See "
             "[the reference](tenants.md)"},
    {"slow_subscribers", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(slow_subscribers),
     .default_label = "they are disconnected", .is_reloadable = true,
     .help = "Slow consumer policies: keep the latest message of each subject, or drop the oldest. "
             "Users and accounts can have their own. See [the real-time "
             "guide](../guides/real-time.md#slow-consumers-and-conflation)"},
    {"jetstream", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(jetstream),
     .default_label = "accounts decide", .is_reloadable = true,
     .help = "Let clients use the JetStream streams of nats-servers in the same cluster. This node "
             "stores no streams, so only one option in this block has an effect: domain, if those "
             "servers have one. See [mixed clusters](differences.md#mixed-clusters)"},
    {"default_js_domain", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TREE, FIELD(default_js_domain),
     .default_label = "none", .is_reloadable = true,
     .help = "Send JetStream requests that name no domain to this domain, across leaf connections: "
             "{ ACCOUNT: DOMAIN }. With \"\" as the domain, they cross unchanged. See [the guide]"
             "(../guides/leaf-nodes.md#use-streams-across-the-connection)"},
    {"no_auth_user", NULL, NULL, NULL, SECTION_ACCESS, OPTION_TEXT, FIELD(no_auth_user),
     .default_label = "none", .is_reloadable = true,
     .help = "Treat clients that send no credentials as this user. It must be in a list of users, "
             "with or without a password, and cannot be an NKey"},
    {"system_account", "system", NULL, NULL, SECTION_ACCESS, OPTION_TEXT, FIELD(system_account),
     .default_label = "$SYS",
     .help = "Account in which servers exchange messages. It must be one of accounts, and the same "
             "in the whole cluster. In operator mode it is a public key, by default the one in the "
             "operator JWT"},
    {"no_system_account", "no_system no_sys_acc", NULL, NULL, SECTION_ACCESS, OPTION_BOOL,
     FIELD(no_system_account),
     .help = "Run without a system account, unless accounts contains $SYS. The node then does not "
             "report its load, and cannot be drained remotely"},
    {"authorization.user", NULL, "user", "<name>", SECTION_ACCESS, OPTION_TEXT, FIELD(auth_user),
     .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help = "Require clients to authenticate as this user"},
    {"authorization.password", NULL, "pass", "<password>", SECTION_ACCESS, OPTION_TEXT,
     FIELD(auth_password), .is_secret = true, .default_label = "none", .is_never_empty = true,
     .is_reloadable = true, .help = "Password of that user, in plain text or as a bcrypt hash"},
    {"authorization.token", NULL, "auth", "<token>", SECTION_ACCESS, OPTION_TEXT, FIELD(auth_token),
     .is_secret = true, .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help = "Require this token from clients, in plain text or as a bcrypt hash"},

    /* limits on clients */
    {"max_connections", "max_conn", NULL, NULL, SECTION_LIMITS, OPTION_INTEGER,
     FIELD(max_connections), .default_number = 65536, .min = -1, .max = INT32_MAX,
     .is_reloadable = true,
     .help = "Maximum number of connected clients and leaf nodes. 0 closes all clients and accepts "
             "no new connections, for maintenance; -1 means unlimited"},
    {"max_connections_per_ip", NULL, NULL, NULL, SECTION_LIMITS, OPTION_INTEGER,
     FIELD(max_connections_per_ip), .min = 0, .max = INT32_MAX, .default_label = "unlimited",
     .is_reloadable = true,
     .help = "Maximum number of clients and leaf nodes from one IP address, or from one IPv6 /64 "
             "network. 0 means unlimited. Intended for public nodes"},
    {"max_failed_logins_per_ip", NULL, NULL, NULL, SECTION_LIMITS, OPTION_INTEGER,
     FIELD(max_failed_logins_per_ip), .min = 0, .max = INT32_MAX, .default_label = "unlimited",
     .is_reloadable = true,
     .help =
         "Failed authentication attempts that an IP address may make at once, and per minute after "
         "that. "
         "Beyond them, its new logins are refused. 0 means unlimited. Intended for public nodes"},
    {"max_control_line", NULL, NULL, NULL, SECTION_LIMITS, OPTION_SIZE, FIELD(max_control_line),
     .default_number = 4 * KIB, .min = 1, .max = CONTROL_LINE_BYTES_MAX, .is_capped = true,
     .zero_is_default = true, .is_reloadable = true,
     .help = "Maximum length of a protocol line, without the payload"},
    {"max_payload", NULL, "max_payload", "<size>", SECTION_LIMITS, OPTION_SIZE, FIELD(max_payload),
     .default_number = MIB, .min = 1, .max = GIB, .is_capped = true, .zero_is_default = true,
     .is_reloadable = true,
     .help = "Maximum size of a message, including its headers. Cannot be larger than max_pending"},
    {"max_pending", NULL, NULL, NULL, SECTION_LIMITS, OPTION_SIZE, FIELD(max_pending),
     .default_number = 64 * MIB, .min = 1, .max = 1024 * GIB, .zero_is_default = true,
     .help = "Maximum amount of data waiting to be sent to a client. A client that exceeds it is "
             "disconnected as a slow consumer"},
    {"max_subscriptions", "max_subs", NULL, NULL, SECTION_LIMITS, OPTION_INTEGER,
     FIELD(max_subscriptions), .min = -1, .max = INT32_MAX, .default_label = "unlimited",
     .help = "Maximum number of subscriptions per client. 0 and -1 mean unlimited"},
    {"max_sub_tokens", "max_subscription_tokens", NULL, NULL, SECTION_LIMITS, OPTION_INTEGER,
     FIELD(max_sub_tokens), .default_number = 128, .min = 0, .max = 255,
     .help = "Maximum number of tokens in the subject of a subscription. 0 means unlimited"},
    {"max_closed_clients", NULL, NULL, NULL, SECTION_LIMITS, OPTION_INTEGER,
     FIELD(max_closed_clients), .default_number = 1000, .min = 0, .max = 100000, .is_capped = true,
     .is_reloadable = true,
     .help = "Number of closed connections that each shard remembers for monitoring"},
    {"no_header_support", NULL, NULL, NULL, SECTION_LIMITS, OPTION_BOOL, FIELD(no_header_support),
     .help = "Disable message headers"},

    /* timeouts and shutdown */
    {"ping_interval", NULL, NULL, NULL, SECTION_TIME, OPTION_DURATION, FIELD(ping_interval_ns),
     .default_number = 2 * MINUTES, .min = MILLISECONDS, .max = DURATION_MAX,
     .zero_is_default = true, .seconds = SECONDS_WARNED, .is_reloadable = true,
     .help = "Send a PING to clients that have been idle for this long"},
    {"ping_max", NULL, NULL, NULL, SECTION_TIME, OPTION_INTEGER, FIELD(ping_max),
     .default_number = 2, .min = 1, .max = 1000, .is_capped = true, .zero_is_default = true,
     .is_reloadable = true, .help = "Disconnect a client after this many unanswered PINGs"},
    {"queue_member_timeout", NULL, "queue_member_timeout", "<duration>", SECTION_TIME,
     OPTION_DURATION, FIELD(queue_member_timeout_ns), .default_number = 10 * SECONDS, .min = 0,
     .max = DURATION_MAX, .is_reloadable = true,
     .help = "Prefer other members of a queue group if one stays silent for this long after a "
             "message. It gets a PING after a quarter of the time. 0 disables the check"},
    {"write_deadline", NULL, NULL, NULL, SECTION_TIME, OPTION_DURATION, FIELD(write_deadline_ns),
     .default_number = 10 * SECONDS, .min = MILLISECONDS, .max = DURATION_MAX,
     .zero_is_default = true, .seconds = SECONDS_WARNED, .is_reloadable = true,
     .help = "Disconnect a client as a slow consumer if it has received nothing for this long "
             "while data is pending. Redis and MQTT clients and natter.js are exempt"},
    {"lame_duck_duration", NULL, NULL, NULL, SECTION_TIME, OPTION_DURATION,
     FIELD(lame_duck_duration_ns), .default_number = 2 * MINUTES, .min = SECONDS,
     .max = DURATION_MAX, .zero_is_default = true,
     .help = "Period over which a node in lame duck mode gradually disconnects its clients"},
    {"lame_duck_grace_period", NULL, NULL, NULL, SECTION_TIME, OPTION_DURATION,
     FIELD(lame_duck_grace_period_ns), .default_number = 10 * SECONDS, .min = 0,
     .max = DURATION_MAX,
     .help = "Time that a node in lame duck mode waits before it disconnects the first client. It "
             "is part of lame_duck_duration, and must be shorter"},
    {"drain_timeout", NULL, "drain_timeout", "<duration>", SECTION_TIME, OPTION_DURATION,
     FIELD(drain_timeout_ns), .min = 0, .max = DURATION_MAX, .seconds = SECONDS_WARNED,
     .is_reloadable = true, .default_label = "stop at once",
     .help = "After SIGTERM, move clients to other nodes for at most this long, and exit when the "
             "last one has left. Meanwhile /readyz fails. A second SIGTERM stops the node at once"},

    /* cluster */
    {"cluster.listen", NULL, "cluster cluster_listen", "<url>", SECTION_CLUSTER, OPTION_LISTEN, 0,
     .default_label = "disabled",
     .help = "Listen for other nodes on nats://host:port. In the configuration file, use the "
             "format of listen. The flag also takes nats://user:password@host:port, or \"\" to run "
             "without a cluster"},
    {"cluster.host", "net", NULL, NULL, SECTION_CLUSTER, OPTION_TEXT, FIELD(cluster_host),
     .default_text = "0.0.0.0",
     .default_label = "the value of host; 127.0.0.1 if clients must log in and nodes need not",
     .help = "Listen for other nodes on this address or host name"},
    {"cluster.port", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_INTEGER, FIELD(cluster_port),
     .min = -1, .max = 65535, .default_label = "disabled",
     .help = "Listen for other nodes on this port; -1 picks a free one. If lookupd is set, a free "
             "port is the default"},
    {"cluster.name", NULL, "cluster_name", "<name>", SECTION_CLUSTER, OPTION_TEXT,
     FIELD(cluster_name), .default_label = "generated",
     .help =
         "Name of the cluster, the same on all its nodes. Up to 255 bytes without spaces. Without "
         "a name, the node generates one, and adopts the name of the cluster that it joins"},
    {"cluster.routes", NULL, "routes", "<url>,<url>", SECTION_CLUSTER, OPTION_SEEDS, FIELD(seeds),
     .default_label = "none", .is_reloadable = true,
     .help = "Connect to these nodes: nats-route://user:password@host:port. One node is enough, "
             "since it announces the others. The node tries all addresses of a host name, and "
             "retries indefinitely"},
    {"lookupd", "lookupds", "lookupd", "<address>,<address>", SECTION_CLUSTER, OPTION_SEEDS,
     FIELD(lookupds), .default_number = LOOKUPD_PORT, .default_label = "none",
     .is_reloadable = true,
     .help = "Find other nodes through these lookup daemons: host:port. The default port is 4160. "
             "The node registers with all of them. It tries all addresses of a host name, and "
             "retries indefinitely"},
    {"cluster.authorization.user", "username", NULL, NULL, SECTION_CLUSTER, OPTION_TEXT,
     FIELD(cluster_user), .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help = "Require other nodes to authenticate as this user. This node also uses it to connect "
             "to discovered nodes, whereas a URL in routes has its own credentials"},
    {"cluster.authorization.password", "pass", NULL, NULL, SECTION_CLUSTER, OPTION_TEXT,
     FIELD(cluster_password), .is_secret = true, .default_label = "none", .is_never_empty = true,
     .is_reloadable = true, .help = "Password of the cluster user"},
    {"cluster.authorization.password_file", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_TEXT,
     FIELD(cluster_password_file), .passwords_for = "password", .is_secret = true,
     .default_label = "none", .is_reloadable = true,
     .help = "Read up to 8 cluster passwords from this file, one per line. The node accepts any of "
             "them, and tries them in order when it connects, so you can [rotate the "
             "password](../guides/security.md#the-cluster-password) without downtime"},
    {"cluster.authorization.timeout", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_DURATION,
     FIELD(cluster_auth_timeout_ns), .default_number = 2 * SECONDS, .min = MILLISECONDS,
     .max = DURATION_MAX, .zero_is_default = true, .seconds = SECONDS_ACCEPTED,
     .is_reloadable = true,
     .help = "Timeout for the handshake between two nodes. A number means seconds"},
    TLS_OPTIONS("cluster.tls.", SECTION_CLUSTER, cluster_tls, TLS_NO_FLAG),
    {"cluster.tls.insecure", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_BOOL,
     FIELD(cluster_tls.insecure), .is_reloadable = true,
     .help = "Do not verify the certificates of nodes that this node connects to. Nodes that "
             "connect to this one still need a valid certificate"},
    {"cluster.tls.verify_and_map", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_BOOL,
     FIELD(cluster_tls_names_user), .is_reloadable = true,
     .help = "Accept connections only from nodes whose certificate names "
             "cluster.authorization.user. They need no password"},
    {"cluster.tls.verify_cert_and_check_known_urls", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_BOOL,
     FIELD(cluster_tls_names_host), .is_reloadable = true,
     .help = "Accept connections only from nodes whose certificate names a host in cluster.routes. "
             "They need no password. With verify_and_map, either name is enough"},
    {"cluster.allow_non_tls", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_BOOL,
     FIELD(cluster_allow_non_tls),
     .help = "With cluster.tls, also allow unencrypted connections to and from nodes and lookup "
             "daemons. These require the password. Set it only while you [switch TLS on or "
             "off](cluster.md#switch-tls-on-or-off)"},
    {"cluster.permissions", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_TREE,
     FIELD(cluster_permissions), .default_label = "all subjects", .is_reloadable = true,
     .help = "Subjects that this node may receive from (import) and send to (export) other nodes. "
             "See [the cluster guide](../guides/cluster.md)"},
    {"cluster.authorization.permissions", "default_permission default_permissions", NULL, NULL,
     SECTION_CLUSTER, OPTION_TREE, FIELD(cluster_auth_permissions), .default_label = "none",
     .is_reloadable = true, .help = "The same as cluster.permissions. Set only one of the two"},
    {"cluster.advertise", "cluster_advertise", "cluster_advertise", "<address>", SECTION_CLUSTER,
     OPTION_ADDRESS, FIELD(cluster_advertise), .default_label = "the address that its peers see",
     .is_reloadable = true, .help = "Address to advertise to other nodes"},
    {"cluster.no_advertise", NULL, "no_advertise", NULL, SECTION_CLUSTER, OPTION_BOOL,
     FIELD(no_advertise), .is_reloadable = true,
     .help =
         "Do not advertise other nodes to clients. Lookup daemons still send clients to this one"},
    {"client_advertise", NULL, "client_advertise", "<address>", SECTION_CLUSTER, OPTION_ADDRESS,
     FIELD(client_advertise), .default_label = "the address it listens on", .is_reloadable = true,
     .help = "Address to advertise to clients. Other nodes also pass it on to their clients"},
    {"cluster.connect_retries", NULL, "connect_retries", "<number>", SECTION_CLUSTER,
     OPTION_INTEGER, FIELD(connect_retries), .default_number = -1, .min = -1, .max = INT32_MAX,
     .is_reloadable = true,
     .help = "Number of retries for a discovered node; -1 means until it is forgotten. See "
             "cluster.forget_after"},
    {"cluster.forget_after", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_DURATION,
     FIELD(cluster_forget_after_ns), .default_number = 10 * MINUTES, .min = SECONDS,
     .max = DURATION_MAX, .is_reloadable = true, .is_unstable = true,
     .help = "Forget a discovered node after it has been unreachable for this long"},
    {"cluster.max_pending", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_SIZE,
     FIELD(cluster_max_pending), .min = 0, .max = 1024 * GIB,
     .default_label = "depends on the free memory", .is_reloadable = true,
     .help = "Drop and count the messages for a node when this much data is waiting to be sent to "
             "it. At least max_payload"},
    {"cluster.lanes", NULL, NULL, NULL, SECTION_CLUSTER, OPTION_CHOICE, FIELD(cluster_lanes),
     .choices = "auto always never", .default_number = LANES_NEVER, .is_reloadable = true,
     .help = "When a shard opens a lane, its own connection to another node: under heavy traffic "
             "(auto), with the first message (always), or never. Lanes can reorder the messages of "
             "different connections"},
    SERVER_PING_OPTIONS("cluster.", SECTION_CLUSTER, cluster_ping_interval_ns, cluster_ping_max),
    {"zone", NULL, "zone", "<name>", SECTION_CLUSTER, OPTION_TEXT, FIELD(zone),
     .default_label = "none",
     .help = "Location of this node, such as a data centre or rack. Up to 63 bytes without spaces"},
    {"queue_affinity", NULL, "queue_affinity", "<none|node|zone>", SECTION_CLUSTER, OPTION_CHOICE,
     FIELD(queue_affinity), .choices = "none node zone", .default_number = AFFINITY_NONE,
     .is_reloadable = true,
     .help =
         "Which members of a queue group to prefer. \"none\": all are equal. \"node\": those of "
         "this node, then those of its zone. \"zone\": those of the zone, including this node"},

    /* leaf nodes */
    {"leafnodes.listen", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_LISTEN, 0,
     .default_label = "disabled",
     .help = "Listen for leaf nodes on this host and port. The usual port is 7422. See [the guide]"
             "(../guides/leaf-nodes.md)"},
    {"leafnodes.host", "net", NULL, NULL, SECTION_LEAFNODES, OPTION_TEXT, FIELD(leafnode_host),
     .default_text = "0.0.0.0", .default_label = "the value of host",
     .help = "Listen for leaf nodes on this address or host name"},
    {"leafnodes.port", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_INTEGER, FIELD(leafnode_port),
     .min = -1, .max = 65535, .default_label = "disabled",
     .help = "Listen for leaf nodes on this port; -1 picks a free one"},
    {"leafnodes.advertise", "leafnode_advertise", NULL, NULL, SECTION_LEAFNODES, OPTION_ADDRESS,
     FIELD(leafnode_advertise), .default_label = "the address it listens on",
     .help = "Address to advertise to leaf nodes, including those connected to other nodes"},
    {"leafnodes.no_advertise", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_BOOL,
     FIELD(leafnode_no_advertise),
     .help = "Do not advertise addresses to leaf nodes, for example behind a load balancer"},
    {"leafnodes.max_pending", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_SIZE,
     FIELD(leafnode_max_pending), .min = 0, .max = 1024 * GIB,
     .default_label = "depends on the free memory", .is_reloadable = true,
     .help = "Drop and count the messages for a leaf node or hub when this much data is waiting to "
             "be sent to it. At least max_payload"},
    {"leafnodes.min_version", "minimum_version", NULL, NULL, SECTION_LEAFNODES, OPTION_TEXT,
     FIELD(leafnode_min_version), .default_label = "any", .is_reloadable = true,
     .help = "Reject new leaf nodes that are older than this version of nats-server, such as "
             "\"2.10.0\". A natter-node counts as the version in its INFO"},
    {"leafnodes.isolate_leafnode_interest", "isolate", NULL, NULL, SECTION_LEAFNODES, OPTION_BOOL,
     FIELD(leafnode_isolate),
     .help =
         "Send leaf nodes and hubs only the subscription interest of this cluster's clients, not "
         "that of other leaf nodes. See [the guide](../guides/leaf-nodes.md#many-leaf-nodes)"},
    {"leafnodes.no_tls", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_BOOL, FIELD(leafnode_no_tls),
     .help =
         "Serve leaf nodes without TLS. Otherwise the top-level tls block applies to this port, "
         "unless it has its own"},
    TLS_OPTIONS("leafnodes.tls.", SECTION_LEAFNODES, leafnode_tls, TLS_NO_FLAG),
    {"leafnodes.tls.handshake_first", "first immediate", NULL, NULL, SECTION_LEAFNODES,
     OPTION_DURATION, FIELD(leafnode_tls_first_ns), .min = 0, .max = DURATION_MAX,
     .words = handshake_words, .is_reloadable = true,
     .help = "Perform the TLS handshake with leaf nodes before sending INFO. See "
             "tls.handshake_first. In remotes: begin the handshake before the hub sends INFO"},
    {"leafnodes.tls.insecure", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_BOOL,
     FIELD(leafnode_tls.insecure), .is_reloadable = true,
     .help = "Do not verify the hub's certificate (only in remotes). A man in the middle can then "
             "read and modify messages"},
    {"leafnodes.authorization.user", "username", NULL, NULL, SECTION_LEAFNODES, OPTION_TEXT,
     FIELD(leafnode_user), .default_label = "none", .is_never_empty = true, .is_reloadable = true,
     .help = "Require leaf nodes to authenticate as this user. If this block has no users, the "
             "client users apply"},
    {"leafnodes.authorization.password", "pass", NULL, NULL, SECTION_LEAFNODES, OPTION_TEXT,
     FIELD(leafnode_password), .is_secret = true, .default_label = "none", .is_never_empty = true,
     .is_reloadable = true,
     .help = "Password of the leaf node user, in plain text or as a bcrypt hash"},
    {"leafnodes.authorization.nkey", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_TEXT,
     FIELD(leafnode_nkey), .is_secret = true, .default_label = "none", .is_never_empty = true,
     .is_reloadable = true,
     .help =
         "Require leaf nodes to authenticate as this public NKey, instead of a user and password"},
    {"leafnodes.authorization.users", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_TREE,
     FIELD(leafnode_users), .default_label = "none", .is_reloadable = true,
     .help = "Several users, instead of a single one: a list of { user: NAME, password: PASSWORD, "
             "account: ACCOUNT } or { nkey: KEY, account: ACCOUNT }. Each binds leaf nodes to its "
             "own account"},
    {"leafnodes.authorization.account", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_TEXT,
     FIELD(leafnode_account), .default_text = "$G", .help = "Bind leaf nodes to this account"},
    {"leafnodes.authorization.timeout", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_DURATION,
     FIELD(leafnode_auth_timeout_ns), .default_number = 2 * SECONDS, .min = MILLISECONDS,
     .max = DURATION_MAX, .zero_is_default = true, .seconds = SECONDS_ACCEPTED,
     .is_reloadable = true,
     .help = "Timeout for the handshake between a leaf node and its hub. A number means seconds"},
    {"leafnodes.dial_timeout", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_DURATION,
     FIELD(leafnode_dial_timeout_ns), .default_number = SECONDS, .min = MILLISECONDS,
     .max = DURATION_MAX, .zero_is_default = true, .seconds = SECONDS_WARNED, .is_reloadable = true,
     .help =
         "Timeout for connecting to an address of a hub. It must be longer than a round trip. Each "
         "later step of the handshake may take twice as long, unless it has its own timeout"},
    {"leafnodes.reconnect", "reconnect_delay reconnect_interval", NULL, NULL, SECTION_LEAFNODES,
     OPTION_DURATION, FIELD(leafnode_reconnect_ns), .default_number = SECONDS, .min = MILLISECONDS,
     .max = DURATION_MAX, .zero_is_default = true, .seconds = SECONDS_ACCEPTED,
     .is_reloadable = true, .help = "Delay before reconnecting to a hub. A number means seconds"},
    {"leafnodes.remotes", NULL, NULL, NULL, SECTION_LEAFNODES, OPTION_TREE, FIELD(leafnode_remotes),
     .default_label = "none", .is_reloadable = true,
     .help =
         "Connect to these hubs as a leaf node: a list of { url: "
         "\"nats-leaf://user:password@host:port\", account: NAME }. Given a list in urls, the node "
         "tries each in turn. The default port is 7422. See [the guide](../guides/leaf-nodes.md)"},
};

static const struct block_alias block_aliases[] = {
    {"ws", "websocket"}, {"leaf", "leafnodes"}, {NULL, NULL}};

#define IN_EACH_TLS(key) "tls." key " websocket.tls." key " cluster.tls." key " leafnodes.tls." key
#define OF_WINDOWS(tls)                                                                            \
    tls "cert_store " tls "cert_match_by " tls "cert_match " tls "cert_match_skip_invalid " tls    \
        "ca_certs_match "

/* Options of nats-server that natter does not have: {names in the file, flags, the flag's argument, ...}. A row with
 * <ignored> causes a warning. A row with <feature> and <instead> causes an error, because users would lose something
 * that they rely on. */
static const struct unsupported_option unsupported_table[] = {
    /* encryption */
    {"tls.insecure websocket.tls.insecure",
     .ignored = "set tls.verify to choose whether clients need a certificate"},
    {"tls.verify_cert_and_check_known_urls websocket.tls.verify_cert_and_check_known_urls",
     .feature = "clients whose certificate names the host of a route",
     .instead = "set it in cluster.tls, and set verify here"},
    {"websocket.tls.verify_and_map",
     .feature = "certificates that name users on the WebSocket port",
     .instead = "set verify, and give the users passwords"},
    {IN_EACH_TLS("ocsp_peer"), .feature = "OCSP checks of peer certificates",
     .instead = "list the accepted keys in pinned_certs"},
    {"ocsp", .feature = "OCSP stapling",
     .instead = "remove the option, and use a certificate without must-staple"},
    {"ocsp_cache", .ignored = "natter-node does not use OCSP"},
    {OF_WINDOWS("tls.") OF_WINDOWS("websocket.tls.") OF_WINDOWS("cluster.tls.")
         OF_WINDOWS("leafnodes.tls."),
     .feature = "the Windows certificate store",
     .instead = "export the certificates as PEM files, and set cert_file, key_file and ca_file"},
    {IN_EACH_TLS("allow_insecure_cipher_suites"), .ignored = "there are no insecure cipher suites"},
    {"websocket.tls.handshake_first websocket.tls.first websocket.tls.immediate "
     "cluster.tls.handshake_first cluster.tls.first cluster.tls.immediate",
     .ignored = "these connections always begin with the TLS handshake"},
    {NULL, "help_tls", .feature = "this flag",
     .instead = "see docs/guides/security.md for help about TLS"},

    /* cluster */
    {"cluster.authorization.users cluster.authorization.token",
     .feature = "tokens or several users for routes", .instead = "set one user and password"},
    {"cluster.pool_size cluster.accounts cluster.compression",
     .ignored = "nodes open connections on demand, without compression"},
    {"cluster.write_deadline cluster.write_timeout",
     .ignored =
         "cluster.max_pending limits slow nodes, and cluster.ping_interval finds silent ones"},
    {"cluster.connect_backoff", .ignored = "reconnects always use backoff"},
    {"connect_error_reports reconnect_error_reports",
     .ignored = "the node decides how often it logs failed connection attempts"},

    /* WebSocket */
    {"websocket.headers", .ignored = "responses have no additional headers"},
    {"websocket.authorization websocket.authentication",
     .feature = "users for the WebSocket port only",
     .instead = "add them to authorization, with allowed_connection_types: [WEBSOCKET]"},
    {"websocket.no_auth_user", .feature = "a no_auth_user for the WebSocket port only",
     .instead =
         "set the global no_auth_user, and give this user allowed_connection_types: [WEBSOCKET]"},

    /* leaf nodes */
    {"leafnodes.tls.verify_and_map leafnodes.tls.verify_cert_and_check_known_urls",
     .feature = "certificates that name the users of leaf nodes",
     .instead = "set verify, and give the users passwords"},
    {"leafnodes.authorization.token", .feature = "tokens for leaf nodes",
     .instead = "set user and password"},
    {"leafnodes.compression", .ignored = "connections to leaf nodes and hubs are not compressed"},
    {"leafnodes.write_deadline leafnodes.write_timeout",
     .ignored = "the write_deadline of clients applies"},
    {"leafnodes.authorization.proxy_required", .feature = "trusted proxies",
     .instead = "remove it, and let a firewall admit only the proxy to the port"},

    /* logging */
    {"syslog", "s syslog", .ignored = "the node logs to standard error or to log_file"},
    {"remote_syslog", "r remote_syslog", "<address>",
     .ignored = "the node logs to standard error or to log_file"},
    {"log_size_limit logfile_size_limit logfile_max_num log_max_num", "log_size_limit", "<bytes>",
     .ignored = "use logrotate, and 'natter-node --signal reopen' afterwards"},
    {"max_traced_msg_len", "max_traced_msg_len", "<bytes>", .ignored = "payloads are never logged"},

    /* features that natter does not have */
    {NULL, "js jetstream", .feature = "storage for JetStream",
     .instead = "remove the flag; clients can use the streams of nats-servers in the same cluster"},
    {"store_dir storedir", "sd store_dir", "<dir>", .ignored = "natter-node stores nothing"},
    {"gateway", .feature = "gateways",
     .instead = "connect all servers as one cluster, with cluster.routes, and set zone to the "
                "location of each"},
    {"proxies", .ignored = "clients behind a proxy are treated like all others"},
    {"server_metadata", .ignored = "monitoring only shows server_tags"},
    {"feature_flags", .ignored = "these flags belong to nats-server"},
    {"prof_port prof_block_rate", "profile", "<port>",
     .ignored = "natter-node has no Go runtime to profile"},
    {"disable_sublist_cache no_sublist_cache",
     .ignored = "natter-node limits its caches by itself"},
    {"no_fast_producer_stall",
     .ignored = "subscribers with a slow_subscribers rule never slow down publishers"},
    {"write_timeout", .ignored = "clients that exceed write_deadline are always closed"},
};

/* Flags that do not set one option: {flags, argument, action, the options that it sets, help}. */
static const struct command_flag command_table[] = {
    CONFIG_COMMANDS,
    {"sl signal", "<signal>[=<pid>]", COMMAND_SIGNAL, NULL,
     "Send a signal to a running natter-node: stop, quit, term, reopen, reload or ldm. If several "
     "are running, add a process ID or PID file. [The configuration "
     "reference](configuration.md#signals) describes the signals"},
    {"VV", NULL, COMMAND_SET, "trace trace_verbose",
     "Log protocol lines, including the system account"},
    {"DV", NULL, COMMAND_SET, "debug trace", "Enable debug logging and log protocol lines"},
    {"DVV", NULL, COMMAND_SET, "debug trace trace_verbose",
     "The same, including the system account"},
    HELP_COMMANDS,
};

const char *monitoring_host(const struct options *options)
{
    if (!options_has_monitoring_host(options))
        return options->host;
    return options->https_port != 0 ? options->https_host : options->http_host;
}

static void describe_health_check(const struct options *options, struct health_check *check)
{
    check->is_encrypted = options->https_port != 0;
    check->host = monitoring_host(options);
    check->port = check->is_encrypted ? options->https_port : options->http_port;
    check->base_path = options->http_base_path;
}

const struct settings_program broker_program = {
    .name = "natter-node",
    .version = NATTER_VERSION,
    .noun = "node",
    .purpose = "natter-node is a NATS-compatible pub/sub broker. By default it listens on port\n"
               "4222, without authentication or encryption.",
    .document = "options.md",
    .rows = "node/runtime/settings/settings_table.c",
    .signals = "stop quit term reopen reload ldm",
    .sections = sections,
    .section_count = SECTION_COUNT,
    .options = options_table,
    .option_count = ROWS(options_table),
    .block_aliases = block_aliases,
    .unsupported = unsupported_table,
    .unsupported_count = ROWS(unsupported_table),
    .commands = command_table,
    .command_count = ROWS(command_table),
    .options_size = sizeof(struct options),
    .free_names = "accounts mappings maps unrouted",
    .imply = settings_imply,
    .check = settings_check,
    .check_merged = settings_check_merged,
    .derive = settings_derive,
    .release = settings_release,
    .print_summary = port_access_print,
    .describe_health_check = describe_health_check,
};
