/* shared_options: rows that the tables of several binaries have in common.
 *
 *     struct options {
 *         struct process_settings process;
 *         struct tls_settings cluster_tls;
 *         ...
 *     };
 *
 *     static const struct option options_table[] = {
 *         FILE_OPTIONS(SECTION_SERVER),
 *         TLS_OPTIONS("cluster.tls.", SECTION_CLUSTER, cluster_tls, TLS_NO_FLAG),
 *         ...
 *
 * A <block> ends with a dot, or is "" for the file itself. A <field> is a member of struct options.
 *
 * Threads   any: constant data. */
#ifndef NATTER_LIB_SETTINGS_SHARED_OPTIONS_H
#define NATTER_LIB_SETTINGS_SHARED_OPTIONS_H

#include "lib/base/process_settings.h"
#include "lib/net/http/origin.h"
#include "lib/net/tls/choice.h"
#include "lib/net/tls/settings.h"
#include "lib/settings/program.h"

/* --- for every row ------------------------------------------------------------------------------ */

/* Define it before this header if the rows describe another struct. */
#ifndef OPTIONS_STRUCT
#define OPTIONS_STRUCT struct options
#endif

#define FIELD(name) .offset = offsetof(OPTIONS_STRUCT, name)
#define ROWS(table) (sizeof(table) / sizeof(table)[0])

/* Durations are in nanoseconds. */
#define MILLISECONDS INT64_C(1000000)
#define SECONDS (MILLISECONDS * 1000)
#define MINUTES (SECONDS * 60)
#define DAYS (MINUTES * 60 * 24)

/* Long enough for 2m without quotes. nats-server reads it as two million seconds. */
#define DURATION_MAX (DAYS * 365)

/* clang-format would break the rows apart. */
/* clang-format off */

/* --- the process: struct process_settings process ----------------------------------------------- */

#define FILE_OPTIONS(in_section)                                                                   \
    {"reload_on_change", NULL, "reload_on_change", NULL, in_section, OPTION_BOOL,                  \
     FIELD(process.reload_on_change), .is_reloadable = true,                                       \
     .help = "Reload automatically when the configuration file, an included file or the "          \
             "password file changes. An invalid configuration is logged and not applied"},         \
    {"pid_file", "pidfile", "P pid", "<file>", in_section, OPTION_TEXT,                            \
     FIELD(process.files.pid_file), .default_label = "none", .is_reloadable = true,                \
     .help = "Write the process ID to this file"},                                                 \
    {"ports_file_dir", NULL, "ports_file_dir", "<dir>", in_section, OPTION_TEXT,                   \
     FIELD(process.files.ports_dir), .default_label = "none", .is_reloadable = true,               \
     .help = "Write a JSON file with the URLs of all ports to this directory. The file is named "  \
             "NAME_PID.ports, where NAME is the name under which the binary was started"}

#define LOG_LEVEL_OPTIONS(in_section)                                                              \
    {"debug", NULL, "D debug", NULL, in_section, OPTION_BOOL, FIELD(process.debug),                \
     .is_reloadable = true, .help = "Enable debug logging"},                                       \
    {"trace", NULL, "V trace", NULL, in_section, OPTION_BOOL, FIELD(process.trace),                \
     .is_reloadable = true,                                                                        \
     .help = "Log every protocol line. Payloads are not logged"}

#define LOG_FILE_OPTIONS(in_section)                                                               \
    {"logtime", NULL, "T logtime", NULL, in_section, OPTION_BOOL, FIELD(process.logtime),          \
     .default_number = 1, .is_reloadable = true, .help = "Add a timestamp to each log line"},  \
    {"logtime_utc", NULL, NULL, NULL, in_section, OPTION_BOOL, FIELD(process.logtime_utc),         \
     .is_reloadable = true, .help = "Log the time in UTC instead of local time"},                  \
    {"log_file", "logfile", "l log", "<file>", in_section, OPTION_TEXT, FIELD(process.log_file),   \
     .default_label = "standard error", .is_reloadable = true,                                     \
     .help = "Append the log to this file"},                                                       \
    {"log_format", NULL, "log_format", "<text|json>", in_section, OPTION_CHOICE,                   \
     FIELD(process.log_format), .choices = "text json", .is_reloadable = true,                     \
     .help = "Log format: plain text, or one JSON object per line"},                               \
    {"core_memory", NULL, NULL, NULL, in_section, OPTION_BOOL, FIELD(process.core_memory),         \
     .help = "Include process memory in core dumps. The dumps then contain keys and passwords"}

/* --- connections -------------------------------------------------------------------------------- */

/* The PINGs between servers. */
#define SERVER_PING_OPTIONS(block, in_section, interval_field, max_field)                          \
    {block "ping_interval", NULL, NULL, NULL, in_section, OPTION_DURATION, FIELD(interval_field),  \
     .default_number = 3 * SECONDS, .min = MILLISECONDS, .max = DURATION_MAX,                      \
     .zero_is_default = true, .seconds = SECONDS_WARNED, .is_reloadable = true,                    \
     .help = "Send a PING to nodes that have been silent for this long"},                          \
    {block "ping_max", NULL, NULL, NULL, in_section, OPTION_INTEGER, FIELD(max_field),             \
     .default_number = 2, .min = 1, .max = 1000, .zero_is_default = true, .is_reloadable = true,   \
     .help = "Close the connection to a node after this many unanswered PINGs"}

/* --- a "tls" block: struct tls_settings --------------------------------------------------------- */

/* For <flag>: whether the options have flags, too. Only one block of a program can have them. */
#define TLS_FLAG(text) text
#define TLS_NO_FLAG(text) NULL

/* The program checks the block with check_tls() (checks.h). Options that only some ports have, such as handshake_first,
 * are rows of the program's own table. */
#define TLS_OPTIONS(block, in_section, field, flag)                                                \
    TLS_OPTIONS_WITH_TIMEOUT(block, in_section, field, flag, 2 * SECONDS)

#define TLS_OPTIONS_WITH_TIMEOUT(block, in_section, field, flag, default_ns)                       \
    {block "cert_file", NULL, flag("tlscert"), flag("<file>"), in_section, OPTION_TEXT,            \
     FIELD(field.cert_file), .default_label = "none", .is_never_empty = true,                      \
     .is_reloadable = true,                                                                        \
     .help = "Require TLS, with this certificate (PEM). Put any intermediate certificates in "     \
             "the same file"},                                                                     \
    {block "key_file", NULL, flag("tlskey"), flag("<file>"), in_section, OPTION_TEXT,              \
     FIELD(field.key_file), .default_label = "none", .is_reloadable = true,                        \
     .help = "Private key of the certificate (PEM)"},                                              \
    {block "certs", "certificates", NULL, NULL, in_section, OPTION_TREE, FIELD(field.certs),       \
     .default_label = "none", .is_reloadable = true,                                               \
     .help = "Multiple certificates, as a list of blocks with cert_file and key_file; replaces "   \
             "those two options. The certificate is selected by SNI, and the first one is the "    \
             "default"},                                                                           \
    {block "ca_file", NULL, flag("tlscacert"), flag("<file>"), in_section, OPTION_TEXT,            \
     FIELD(field.ca_file), .default_label = "the system's CAs",                                    \
     .is_reloadable = true, .help = "CA certificates used to verify the peer (PEM)"},              \
    {block "verify", NULL, flag("tlsverify"), NULL, in_section, OPTION_BOOL,                       \
     FIELD(field.verify), .is_reloadable = true,                                                   \
     .help = "Require client certificates signed by a trusted CA (mutual TLS). Always enabled "    \
             "between the servers of a cluster"},                                                  \
    {block "cipher_suites", NULL, NULL, NULL, in_section, OPTION_WORDS,                            \
     FIELD(field.cipher_suites), .default_label = "all supported ones, fastest first",             \
     .check_word = tls_check_suite, .skips_unsupported_words = true, .is_reloadable = true,        \
     .help = "Allowed TLS 1.2 cipher suites (IANA names), in order of preference. TLS 1.3 "        \
             "suites are always enabled"},                                                         \
    {block "curve_preferences", NULL, NULL, NULL, in_section, OPTION_WORDS,                        \
     FIELD(field.curve_preferences), .check_word = tls_check_curve,                                \
     .skips_unsupported_words = true, .is_reloadable = true,                                       \
     .default_label = "X25519, CurveP256, CurveP384, CurveP521",                                   \
     .help = "Allowed elliptic curves, in order of preference. Also applies to the curve of the "  \
             "peer's certificate"},                                                                \
    {block "min_version", NULL, NULL, NULL, in_section, OPTION_CHOICE,                             \
     FIELD(field.min_version), .choices = "1.2 1.3", .is_reloadable = true,                        \
     .help = "Minimum TLS version. 1.3 requires mbedTLS 3.6"},                                     \
    {block "pinned_certs", NULL, NULL, NULL, in_section, OPTION_WORDS,                             \
     FIELD(field.pinned_certs), .default_label = "any certificate",                                \
     .check_word = tls_check_pin, .is_reloadable = true,                                           \
     .help = "Accept only peers whose certificate has one of these public keys. Each is written "  \
             "as the SHA-256 of the key, in hexadecimal. Requires verify"},                        \
    {block "connection_rate_limit", NULL, NULL, NULL, in_section, OPTION_INTEGER,                  \
     FIELD(field.connection_rate_limit), .max = INT32_MAX, .default_label = "unlimited",           \
     .is_reloadable = true,                                                                        \
     .help = "Maximum number of TLS handshakes per second. Further connections are closed and "    \
             "counted. 0 means unlimited"},                                                        \
    {block "timeout", NULL, NULL, NULL, in_section, OPTION_DURATION, FIELD(field.timeout_ns),      \
     .default_number = (default_ns), .min = MILLISECONDS,                                          \
     .max = DURATION_MAX, .zero_is_default = true, .seconds = SECONDS_ACCEPTED,                    \
     .is_reloadable = true, .help = "TLS handshake timeout. A number means seconds"}

/* --- flags that are not options: struct command_flag -------------------------------------------- */

#define CONFIG_COMMANDS                                                                            \
    {"c config", "<file>", COMMAND_CONFIG, NULL, "Use this configuration file"},                   \
    {"t", NULL, COMMAND_TEST, NULL,                                                                \
     "Check the configuration and exit. The exit status is 1 for an error, or for a warning "      \
     "that the server would not work as intended"},                                                \
    {"healthcheck", NULL, COMMAND_HEALTHCHECK, NULL,                                               \
     "Check whether the server running with these flags has started and responds, and exit "       \
     "with 0 or 1. Intended for container health checks"}

#define HELP_COMMANDS                                                                              \
    {"h help", NULL, COMMAND_HELP, NULL, "Show this help and exit"},                               \
    {"v version", NULL, COMMAND_VERSION, NULL, "Show the version and exit"},                       \
    {"options-markdown", NULL, COMMAND_OPTIONS_MARKDOWN, NULL, NULL},                              \
    {"man-page", NULL, COMMAND_MAN_PAGE, NULL, NULL}
/* Rows of struct unsupported_option for the TLS block of a port that always begins with the handshake. */
#define TLS_UNSUPPORTED(block)                                                                     \
    {block "insecure", .ignored = "set tls.verify to choose whether clients need a certificate"},  \
    {block "ocsp_peer", .feature = "OCSP checks of peer certificates",                             \
     .instead = "list the accepted keys in pinned_certs"},                                         \
    {block "allow_insecure_cipher_suites", .ignored = "there are no insecure cipher suites"},      \
    {block "handshake_first " block "first " block "immediate",                                    \
     .ignored = "these connections always begin with the TLS handshake"}

/* clang-format on */

#endif
