/* The settings of natter-node: configuration file, flags and reload. */
#include "node/auth/auth.h"
#include "tests/unit/runtime/settings_case.h"

#include <signal.h>

TestSuite(settings, .init = begin, .fini = settings_fixture_fini);
TestSuite(command_line, .init = begin, .fini = settings_fixture_fini);
TestSuite(reload, .init = begin, .fini = settings_fixture_fini);

/* --- the configuration file --- */

Test(settings, defaults_are_those_of_nats_server)
{
    const struct options *o = flags(NULL, NULL);

    cr_assert_not_null(o);
    cr_expect_eq(action, SETTINGS_RUN);
    cr_expect_str_empty(err_text);
    cr_expect_str_eq(o->host, "0.0.0.0");
    cr_expect_eq(o->port, 4222);
    cr_expect_str_eq(o->server_name, "");
    cr_expect_eq(o->max_control_line, 4096);
    cr_expect_eq(o->max_payload, 1048576);
    cr_expect_eq(o->max_pending, 64 << 20);
    cr_expect_eq(o->max_connections, 65536);
    cr_expect_eq(o->ping_interval_ns, 120000000000);
    cr_expect_eq(o->ping_max, 2);
    cr_expect_eq(o->write_deadline_ns, 10000000000);
    cr_expect_eq(o->lame_duck_duration_ns, 120000000000);
    cr_expect_eq(o->lame_duck_grace_period_ns, 10000000000);
    cr_expect(o->process.logtime && !o->process.debug && !o->process.trace);
}

Test(settings, file_accepts_names_and_aliases_in_any_case)
{
    const struct options *o =
        config("Server_Name: n1\nnet: 127.0.0.1\nport: -1\nmax_conn: 10\nmax_payload: "
               "64kb\nping_interval: \"1m30s\"\ndebug: yes\nlogfile: x.log\nmax_memory = "
               "1gb\nshards: 2\npidfile 'p'\n");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->server_name, "n1");
    cr_expect_str_eq(o->host, "127.0.0.1");
    cr_expect_eq(o->port, -1);
    cr_expect_eq(o->max_connections, 10);
    cr_expect_eq(o->max_payload, 65536);
    cr_expect_eq(o->ping_interval_ns, 90000000000);
    cr_expect(o->process.debug);
    cr_expect_str_eq(o->process.log_file, "x.log");
    cr_expect_eq(o->max_memory_bytes, 1 << 30);
    cr_expect_eq(o->shards, 2);
    cr_expect_str_eq(o->process.files.pid_file, "p");
}

Test(settings, listen_is_host_and_port_in_one)
{
    const struct options *o = config("listen: 127.0.0.1:4333");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->host, "127.0.0.1");
    cr_expect_eq(o->port, 4333);
    o = config("listen: \"[::1]:-1\"");
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->host, "::1");
    cr_expect_eq(o->port, -1);
    o = config("listen: 4333");
    cr_expect_str_eq(o->host, "0.0.0.0");
    cr_expect_eq(o->port, 4333);
    cr_expect(config("listen: \":4333\"")->port == 4333);
    cr_expect(
        is_refused("listen: localhost", "n.conf:1:9: listen: expected \"host:port\" or a port"));
    cr_expect_null(config("listen: \"a:70000\""));
}

Test(settings, monitoring_has_one_port_and_its_own_host)
{
    const struct options *o = config("host: 10.0.0.1\nhttp: \"127.0.0.1:8222\"");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->host, "10.0.0.1");
    cr_expect_str_eq(o->http_host, "127.0.0.1");
    cr_expect_eq(o->http_port, 8222);
    o = config("monitor_port: 8222");
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->http_host, "");
    cr_expect_eq(o->http_port, 8222);
    cr_expect_null(config("http: 8222\nhttps: 8223"));
    cr_expect_not_null(strstr(err_text, "cannot both be set"), "%s", err_text);
    cr_expect_null(config("https_port: 8223"));
    cr_expect_not_null(strstr(err_text, "n.conf:1:13: https_port: no certificate"), "%s", err_text);
}

Test(settings, later_entry_overrides_an_earlier_one)
{
    cr_expect_eq(config("port: 1\nlisten: \"a:2\"")->port, 2);
    cr_expect_eq(config("listen: \"a:2\"\nport: 1")->port, 1);
}

Test(settings, zero_means_the_default_as_in_nats_server)
{
    const struct options *o = config("port: 0, max_payload: 0, ping_max: 0, ping_interval: \"0s\"");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->port, 4222);
    cr_expect_eq(o->max_payload, 1048576);
    cr_expect_eq(o->ping_max, 2);
    cr_expect_eq(o->ping_interval_ns, 120000000000);
    cr_expect_eq(config("lame_duck_grace_period: \"0s\"")->lame_duck_grace_period_ns, 0);
}

Test(settings, only_minus_one_means_unlimited_connections)
{
    cr_expect_eq(config("max_connections: 0")->max_connections, 0, "none, for maintenance");
    cr_expect_eq(config("max_connections: -1")->max_connections, -1);
    cr_expect_eq(config("max_subscriptions: -1")->max_subscriptions, -1);
}

Test(settings, unknown_field_is_reported_with_its_place)
{
    cr_expect(is_refused("port: 4222\n  bogus: 1", "n.conf:2:3: unknown field \"bogus\""));
}

Test(settings, field_used_as_a_variable_may_have_any_name)
{
    const struct options *o = config("P: 4333\nport: $P");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->port, 4333);
}

Test(settings, wrong_type_error_names_the_expected_type)
{
    cr_expect(is_refused("port: \"4222\"", "n.conf:1:7: port: expected an integer from -1 to "
                                           "65535, but got a string; remove the quotes"));
    cr_expect(
        is_refused("debug: 1", "n.conf:1:8: debug: expected true or false, but got an integer"));
    cr_expect(is_refused("max_payload {}",
                         "n.conf:1:13: max_payload: expected a size from 1 to 1gb, but got a map"));
    cr_expect(
        is_refused("log_file: [a]", "n.conf:1:11: log_file: expected a string, but got an array"));
    cr_expect(is_refused("lame_duck_duration: 60",
                         "n.conf:1:21: lame_duck_duration: expected a duration from 1s to 8760h, "
                         "such as \"2m\", but got an integer"));
    cr_expect(is_refused(
        "ping_interval: soon",
        "n.conf:1:16: ping_interval: expected a duration from 1ms to 8760h, such as \"2m\""));
    cr_expect(is_refused("pid_file: \"a\\x00b\"",
                         "n.conf:1:11: pid_file: the value must not contain NUL bytes"));
}

Test(settings, range_error_names_the_range)
{
    cr_expect(is_refused("port: 70000", "n.conf:1:7: port: expected an integer from -1 to 65535"));
    cr_expect(is_refused("max_subscriptions: -2",
                         "n.conf:1:20: max_subscriptions: expected an integer of at least -1"));
    cr_expect(is_refused(
        "lame_duck_duration: \"5ms\"",
        "n.conf:1:21: lame_duck_duration: expected a duration from 1s to 8760h, such as \"2m\""));
    cr_expect_null(config("ping_interval: \"-1s\""));
    cr_expect_null(config("max_sub_tokens: 256"));
    cr_expect_null(config("max_memory: 1mb"));
}

Test(settings, every_error_is_reported_on_its_own_line)
{
    cr_expect_null(config("port: x\nbogus: 1\ndebug: 1\n"));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
    cr_expect_not_null(strstr(err_text, "natter-node: n.conf:1:7: port:"));
    cr_expect_not_null(strstr(err_text, "\nnatter-node: n.conf:2:1: unknown field"));
    cr_expect_not_null(strstr(err_text, "\nnatter-node: n.conf:3:8: debug:"));
}

Test(settings, syntax_error_is_reported_with_its_place)
{
    cr_expect(is_refused_at("port: 1 host: a", "n.conf:1:9: expected a new line or ','"));
    cr_expect_null(flags("-c", "nowhere.conf", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
    cr_expect_str_eq(err_text,
                     "natter-node: cannot read 'nowhere.conf': No such file or directory\n");
}

Test(settings, error_in_an_included_file_names_that_file)
{
    write_file("other.conf", "\nbogus: 1");
    cr_expect(is_refused("include other.conf", "other.conf:2:1: unknown field \"bogus\""));
}

Test(settings, conflicting_options_are_rejected)
{
    cr_expect(
        is_refused("max_payload: 2mb\nmax_pending: 1mb",
                   "n.conf:1:14: max_payload (2mb) must not be larger than max_pending (1mb)"));
    cr_expect(
        is_refused("max_pending: 1kb",
                   "n.conf:1:14: max_payload (1mb) must not be larger than max_pending (1kb)"));
    cr_expect(is_refused(
        "lame_duck_duration: \"30s\", lame_duck_grace_period: \"30s\"",
        "n.conf:1:52: lame_duck_grace_period (30s) must be shorter than lame_duck_duration (30s)"));
    cr_expect(is_refused(
        "server_name: \"a b\"",
        "n.conf:1:14: server_name: the name must not contain spaces or control characters"));
}

Test(settings, stored_subjects_in_a_cluster_need_routes_or_lookupd)
{
    const char *remedy = "list the other nodes in cluster.routes, or set lookupd";

    cr_expect_null(config("last_value: a, cluster { port: 6222 }"));
    cr_expect_not_null(strstr(err_text, remedy), "%s", err_text);
    cr_expect_null(
        config("accounts { A { last_value: a } }, cluster { listen: 6222, routes: [] }"));
    cr_expect_not_null(strstr(err_text, remedy), "%s", err_text);

    cr_expect_not_null(config("last_value: a"));
    cr_expect_not_null(config("cluster { port: 6222 }"));
    cr_expect_not_null(config("last_value: a, cluster { port: 6222 }, lookupd: [\"127.0.0.1\"]"));
    cr_expect_not_null(
        config("last_value: a, cluster { port: 6222, routes: [\"nats://127.0.0.1:6223\"] }"));
}

Test(settings, trace_verbose_implies_trace)
{
    cr_expect(config("trace_verbose: true")->process.trace);
}

Test(settings, text_options_accept_numbers_booleans_and_dates)
{
    static const char *const texts[] = {"4e29abc", "1k2",  "1e5", "007",
                                        "1.50",    "true", "No",  "2026-12-23T08:00:00Z"};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        char text[128];
        const struct options *o;

        snprintf(text, sizeof text,
                 "server_name: %s\ncluster { authorization { user: u, pass: %s } }", texts[i],
                 texts[i]);
        o = config(text);
        cr_assert_not_null(o, "%s", err_text);
        cr_expect_str_eq(o->server_name, texts[i]);
        cr_expect_str_eq(o->cluster_password, texts[i]);
    }
}

Test(settings, word_lists_accept_a_single_word)
{
    cr_expect_str_eq(config("server_tags: [a, 2024, \"Az:C\", \"\"]")->server_tags, "a 2024 az:c");
    cr_expect_str_eq(config("server_tags: \"a b\"")->server_tags, "a b");
    cr_expect_str_eq(
        config("websocket { allowed_origins: \"https://a\" }")->websocket_login.origins.allowed,
        "https://a");
    cr_expect(is_refused("server_tags { a: b }",
                         "n.conf:1:13: server_tags: expected an array of strings, but got a map"));
}

Test(settings, number_above_the_maximum_is_lowered_with_a_warning)
{
    cr_expect_eq(config("max_control_line: 64kb")->max_control_line, CONTROL_LINE_BYTES_MAX);
    cr_expect_not_null(
        strstr(err_text, "warning: n.conf:1:19: max_control_line: lowered to the maximum, 65535"),
        "%s", err_text);
    cr_expect_eq(config("ping_max: 5000")->ping_max, 1000);
}

Test(settings, reload_reports_each_warning_once)
{
    const char *warning;

    config("port: 4222");
    cr_assert_not_null(reload("authorization { users: [ { user: a } ] }"), "%s", reload_text);
    warning = strstr(reload_text, "has no password");
    cr_assert_not_null(warning, "%s", reload_text);
    cr_expect_null(strstr(warning + 1, "has no password"), "%s", reload_text);
}

Test(settings, redis_block_without_port_causes_a_warning)
{
    cr_assert_not_null(config("redis { port: 0, separator: \":\" }"));
    cr_expect_str_empty(err_text);
    cr_assert_not_null(config("redis { separator: \":\" }"));
    cr_expect_not_null(strstr(err_text, "redis: the block has no port"), "%s", err_text);
}

Test(settings, mqtt_block_that_relies_on_stored_sessions_causes_a_warning)
{
    cr_assert_not_null(config("mqtt { host: 127.0.0.1, port: 1883 }"));
    cr_expect_str_empty(err_text);
    cr_assert_not_null(config("mqtt { port: 1883, ack_wait: \"1m\" }"));
    cr_expect_not_null(strstr(err_text, "natter-node stores no sessions"), "%s", err_text);
    cr_assert_not_null(config("mqtt { port: 1883 }, jetstream {}, cluster { port: 6222 }"));
    cr_expect_not_null(strstr(err_text, "stores no sessions in JetStream"), "%s", err_text);
}

Test(settings, mqtt_login_beside_an_open_client_port_causes_a_warning)
{
    cr_assert_not_null(config("mqtt { port: 1883, authorization { token: t } }"));
    cr_expect_not_null(strstr(err_text, "the same topics without authentication"), "%s", err_text);
    cr_assert_not_null(
        config("mqtt { port: 1883, authorization { token: t } }, authorization { token: u }"));
    cr_expect_str_empty(err_text);
}

Test(settings, mqtt_login_cannot_be_combined_with_users)
{
    cr_expect_null(config("mqtt { port: 1883, authorization { token: t } }\n"
                          "authorization { users: [{ user: a, password: b }] }"));
    cr_expect_not_null(strstr(err_text, "cannot be combined with other users"), "%s", err_text);
    cr_expect_null(config("mqtt { port: 1883, authorization { password: p } }"));
    cr_expect_null(config("mqtt { port: 1883, authorization { user: u, password: p, token: t } }"));
}

Test(settings, jetstream_of_an_account_causes_a_warning)
{
    cr_assert_not_null(config("accounts { A { jetstream: enabled }, B { jetstream: disabled } }"));
    cr_expect_not_null(strstr(err_text, "n.conf:1:16: jetstream has no effect without a cluster"),
                       "%s", err_text);
    cr_expect_null(strstr(err_text, "n.conf:1:42"), "%s", err_text);
}

Test(settings, ws_is_an_alias_of_websocket)
{
    const struct options *o = config("WS { port: 8080, no_tls: true }");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->websocket_port, 8080);
    cr_expect_eq(config("ws { ping_interval: \"30s\" }")->websocket_ping_interval_ns, 30000000000);
    cr_expect_null(config("cluster { ws { port: 8080 } }"));
}

Test(settings, unsupported_feature_error_says_what_to_do_instead)
{
    cr_expect(
        is_refused("gateway { name: east }",
                   "n.conf:1:1: gateway: natter-node does not support gateways; connect all "
                   "servers as one cluster, with cluster.routes, and set zone to the location "
                   "of each"));
    cr_expect(is_refused("tls { ocsp_peer: true }",
                         "n.conf:1:7: tls.ocsp_peer: natter-node does not support OCSP checks of "
                         "peer certificates; list the accepted keys in pinned_certs"));
}

Test(settings, disabled_unsupported_feature_is_accepted)
{
    static const char *const texts[] = {
        "jetstream: false", "jetstream: disabled", "jetstream { enabled: false, store_dir: x }",
        "operator: []",     "remote_syslog: \"\"", "max_traced_msg_len: 0",
        "leafnodes {}",     "gateway {}",          "mqtt { port: 0 }",
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        cr_expect_not_null(config(texts[i]), "%s", texts[i]);
        cr_expect_str_eq(err_text, "");
    }
    cr_expect_null(config("jetstream {}"), "this enables it");
}

Test(settings, ignored_option_causes_exactly_one_warning)
{
    static const char *const texts[] = {
        "websocket { headers { a: b } }",
        "tls { insecure: true }",
        "max_traced_msg_len: 100",
        "log_size_limit: 1mb",
        "logfile_max_num: 3",
        "syslog: true",
        "remote_syslog: \"udp://a:514\"",
        "server_metadata { a: b }",
        "write_timeout: close",
        "accounts { A { msg_trace: a.b } }",
        "accounts { A { exports: [ { service: s, latency: l } ] } }",
        "authorization { token: t, timeout: 5m }",
        "authorization { users: [ { user: a } ] }",
        "authorization { user: a }",
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const char *warning;

        cr_expect_not_null(config(texts[i]), "%s: %s", texts[i], err_text);
        warning = strstr(err_text, "warning: n.conf:1:");
        cr_assert_not_null(warning, "%s: %s", texts[i], err_text);
        cr_expect_null(strstr(warning + 1, "warning: "), "%s", err_text);
        cr_expect_null(flags("-t", "-c", "n.conf", NULL));
        cr_expect_eq(action, SETTINGS_EXIT_OK, "the file is valid: %s", err_text);
    }
}

Test(settings, ignored_option_passes_the_configuration_test)
{
    cr_expect_not_null(config("prof_port: 1234"));
    cr_expect_not_null(strstr(err_text, "warning: n.conf:1:1: prof_port has no effect"));
    cr_expect_null(flags("-t", "-c", "n.conf", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_OK);
}

Test(settings, bare_seconds_are_accepted_with_a_warning)
{
    const struct options *o = config("ping_interval: 20, write_deadline: 2m");

    cr_assert_not_null(o);
    cr_expect_eq(o->ping_interval_ns, 20000000000);
    cr_expect_eq(o->write_deadline_ns, 120000000000);
    cr_expect_not_null(
        strstr(err_text, "warning: n.conf:1:16: ping_interval: a number is taken as seconds;"));
}

/* --- -t --- */

Test(settings, configuration_test_reports_a_valid_file)
{
    write_file("n.conf", "port: 1");
    cr_expect_null(flags("-t", "--config=n.conf", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_OK);
    cr_expect_str_eq(err_text, "natter-node: configuration file n.conf is valid\n");
}

Test(settings, configuration_test_fails_on_errors_and_warnings)
{
    write_file("n.conf", "port: x");
    cr_expect_null(flags("-c", "n.conf", "-t", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
    write_file("n.conf", "ping_interval: 3");
    cr_expect_null(flags("-c", "n.conf", "-t", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
    cr_expect_not_null(strstr(err_text, "n.conf has warnings, which -t counts as errors\n"), "%s",
                       err_text);
    cr_expect_null(flags("-t", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
}

/* --- flags --- */

Test(command_line, flags_accept_one_or_two_dashes_and_an_equals_sign)
{
    const struct options *o = flags("-p", "1", "--net=h", "--name", "n", "-shards=3",
                                    "--max_memory=64mb", "-l", "f", "-P=p", NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->port, 1);
    cr_expect_str_eq(o->host, "h");
    cr_expect_str_eq(o->server_name, "n");
    cr_expect_eq(o->shards, 3);
    cr_expect_eq(o->max_memory_bytes, 64 << 20);
    cr_expect_str_eq(o->process.log_file, "f");
    cr_expect_str_eq(o->process.files.pid_file, "p");
}

Test(command_line, booleans_need_no_value)
{
    const struct options *o = flags("-D", "--trace", "-T=false", NULL);

    cr_assert_not_null(o, "%s", err_text);
    cr_expect(o->process.debug && o->process.trace && !o->process.logtime && !o->trace_verbose);
    o = flags("-DVV", NULL);
    cr_expect(o->process.debug && o->process.trace && o->trace_verbose);
    o = flags("-VV", "-V=0", NULL);
    cr_expect(!o->process.debug && o->trace_verbose);
}

Test(command_line, flags_override_the_file_in_any_position)
{
    const struct options *o;

    write_file("n.conf", "port: 1, debug: true, host: a");
    o = flags("-p", "2", "-c", "n.conf", "-D=false", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->port, 2);
    cr_expect_not(o->process.debug);
    cr_expect_str_eq(o->host, "a");
}

Test(command_line, name_of_nats_server_is_ignored)
{
    const struct options *o;

    write_file("n.conf", "port: 1");
    o = flags("--config", "n.conf", "nats-server", "--user", "test", "--pass", "test", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->port, 1);
}

Test(command_line, feature_that_is_switched_off_is_accepted)
{
    cr_expect_not_null(flags("--jetstream=false", "-js=0", "--syslog=false", NULL));
    cr_expect_str_empty(err_text);
}

Test(command_line, invalid_arguments_are_reported)
{
    static const struct {
        const char *argument;
        const char *says;
    } cases[] = {
        {"-x", "natter-node: unknown flag -x\n"},
        {"-p", "natter-node: flag -p needs a value\n"},
        {"-p=abc", "natter-node: -p: port: expected an integer from -1 to 65535\n"},
        {"-D=maybe", "natter-node: -D: debug: expected true or false\n"},
        {"foo", "natter-node: unrecognized command: \"foo\"\n"},
        {"-secret", "natter-node: unknown flag -s...; "},
        {"-", "natter-node: unexpected argument 1; quote"},
        {"--tls", "natter-node: --tls: tls: no certificate; set tls.cert_file\n"},
        {"-js", "natter-node: -js: natter-node does not support storage for JetStream; "},
        {"--jetstream=true", "natter-node: --jetstream: natter-node does not support storage "},
        {"--prot", "natter-node: unknown flag -prot; did you mean --port?\n"},
        {"--clust=x", "natter-node: unknown flag -clust; did you mean --cluster?\n"},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_expect_null(flags(cases[i].argument, NULL));
        cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
        cr_expect_eq(strncmp(err_text, cases[i].says, strlen(cases[i].says)), 0, "%s", err_text);
    }
}

Test(command_line, signal_flag_returns_signal_and_process)
{
    flags("--signal", "reload=77", NULL);
    cr_assert_eq(action, SETTINGS_SEND_SIGNAL, "%s", err_text);
    cr_expect_eq(settings->signal.signal, SIGHUP);
    cr_expect_eq(settings->signal.pid, 77);
    flags("-sl=dance=77", NULL);
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
    cr_expect_not_null(strstr(err_text, "natter-node: unknown signal"));
}

Test(command_line, help_and_version_work_as_flags_and_words)
{
    const char *const help[] = {"-h", "--help", "help"};
    const char *const version[] = {"-v", "--version", "version"};

    for (size_t i = 0; i < 3; i++) {
        cr_expect_null(flags(help[i], NULL));
        cr_expect_eq(action, SETTINGS_EXIT_OK);
        cr_expect_eq(strncmp(out_text, "Usage: natter-node", 18), 0);
        cr_expect_null(flags(version[i], NULL));
        cr_expect_eq(action, SETTINGS_EXIT_OK);
        cr_expect_eq(strncmp(out_text, "natter-node: v", 14), 0);
        cr_expect_not_null(strstr(out_text, "\n  libev 4."));
        cr_expect_not_null(strstr(out_text, "\n  OpenSSL 3."));
    }
    cr_expect_null(flags("-D", "help", NULL));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
}

/* --- reload --- */

Test(reload, changed_options_are_reported_and_applied)
{
    const struct options *o;

    cr_assert_not_null(config("max_payload: 1mb, debug: false, port: 1"));
    o = reload("max_payload: 2mb, debug: true, port: 1, ping_interval: \"90s\", log_file: x");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(reload_text, "debug: false -> true\nlog_file: \"\" -> \"x\"\nmax_payload: 1mb "
                                  "-> 2mb\nping_interval: 2m -> 1m30s\n");
    cr_expect_eq(o->max_payload, 2 << 20);
    cr_expect(o->process.debug);
    cr_expect_str_eq(o->process.log_file, "x");
}

Test(reload, options_that_need_a_restart_are_reported_and_keep_their_value)
{
    const struct options *o;

    cr_assert_not_null(config("listen: \"127.0.0.1:1\""));
    o = reload("listen: \"127.0.0.1:2\", max_connections: 7");
    cr_assert_not_null(o, "%s", reload_text);
    cr_expect_str_eq(reload_text, "port: 1 -> 2 (restart)\nmax_connections: 65536 -> 7\n");
    cr_expect_eq(o->port, 1);
    cr_expect_eq(o->max_connections, 7);
    o = reload(NULL);
    cr_expect_str_eq(reload_text, "port: 1 -> 2 (restart)\n", "reported until the node restarts");
}

Test(reload, unchanged_file_reports_nothing)
{
    cr_assert_not_null(config("port: 1"));
    cr_expect_not_null(reload("port: 1 # still\n"));
    cr_expect_str_empty(reload_text);
}

Test(reload, option_removed_from_the_file_returns_to_its_default)
{
    cr_assert_not_null(config("max_connections: 7"));
    cr_expect_eq(reload("debug: false")->max_connections, 65536);
}

Test(reload, error_leaves_all_options_unchanged)
{
    cr_assert_not_null(config("max_connections: 7"));
    cr_expect_null(reload("max_connections: 8\nbogus: 1"));
    cr_expect_str_eq(reload_text, "error n.conf:2:1: unknown field \"bogus\"\n");
    cr_expect_eq(settings->options->max_connections, 7);
}

Test(reload, flags_still_override_the_file)
{
    write_file("n.conf", "max_connections: 7");
    cr_assert_not_null(flags("-c", "n.conf", "-D", NULL));
    cr_expect(reload("debug: false, max_connections: 8")->process.debug);
    cr_expect_str_eq(reload_text, "max_connections: 7 -> 8\n");
}

Test(reload, new_value_must_fit_the_running_ones)
{
    cr_assert_not_null(config("max_payload: 1kb, max_pending: 1mb"));
    cr_expect_null(reload("max_payload: 2mb, max_pending: 4mb"));
    cr_expect_not_null(
        strstr(reload_text, "error max_payload cannot be larger than the running max_pending"));
    cr_expect_null(strstr(reload_text, "->"));
}

Test(reload, fails_without_a_configuration_file)
{
    cr_assert_not_null(flags("-D", NULL));
    cr_expect_null(reload(NULL));
    cr_expect_str_eq(reload_text,
                     "error can only reload config when a file is provided using -c or --config\n");
}

/* --- users and tokens --- */

TestSuite(authorization, .init = begin, .fini = settings_fixture_fini);

#define USERS "authorization { users: [ { user: ali, password: sesame } ] }"

Test(authorization, users_are_built_from_the_block)
{
    const struct options *o = config(USERS "\nno_auth_user: ali");

    cr_assert_not_null(o, "%s", err_text);
    cr_expect_eq(o->auth->kind, AUTH_USERS);
    cr_expect_eq(o->auth->no_auth_user, auth_find_user(o->auth, "ali"));
    cr_expect_eq(config("debug: false")->auth->kind, AUTH_OPEN);
}

Test(authorization, flags_override_the_block)
{
    const struct options *o;

    write_file("n.conf", "authorization { token: t }");
    o = flags("-c", "n.conf", "--user", "ali", "--pass", "sesame", NULL);
    cr_assert_not_null(o, "%s", err_text);
    cr_expect_str_eq(o->auth->sole.name, "ali");
    cr_expect_eq(flags("--auth", "sesame", NULL)->auth->kind, AUTH_TOKEN);
    cr_expect_null(flags("--pass", "sesame", NULL));
}

/* As from a script whose variable is not set. */
Test(authorization, empty_flags_are_rejected)
{
    static const char *const empty[] = {"--auth=", "--user=", "--tlscert="};

    for (size_t i = 0; i < sizeof empty / sizeof empty[0]; i++) {
        cr_expect_null(flags(empty[i], NULL), "%s", empty[i]);
        cr_expect_not_null(strstr(err_text, "the value is empty"), "%s", err_text);
    }
}

Test(authorization, blocks_that_differ_in_case_are_merged)
{
    static const char *const texts[] = {
        USERS "\nAuthorization { timeout: 3 }",
        "Authorization { timeout: 3 }\n" USERS,
        "accounts { A { users: [ { user: ali, password: sesame } ] } }\nAccounts { B {} }",
        "accounts { A { users: [ { user: ali, password: sesame } ] } }\nAccounts { A { LIMITS {} } "
        "}",
    };

    write_file("timeout.conf", "AUTHORIZATION { timeout: 3 }");
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const struct options *o = config(texts[i]);

        cr_assert_not_null(o, "%s", err_text);
        cr_expect_str_eq(err_text, "");
        cr_expect_not_null(auth_find_user(o->auth, "ali"), "%s", texts[i]);
    }
    cr_expect_not_null(auth_find_user(config(USERS "\ninclude timeout.conf")->auth, "ali"));
    cr_expect_eq(config("authorization { token: t }\nAuthorization { timeout: 3 }")->auth->kind,
                 AUTH_TOKEN);
}

Test(authorization, permissions_that_differ_in_case_are_merged)
{
    const struct options *o =
        config("authorization { users: [ { user: ali, password: sesame,\n"
               "permissions { publish: a }, Permissions { subscribe: b } } ] }");
    const struct permissions *p = auth_find_user(o->auth, "ali")->permissions;

    cr_expect_eq(p->publish_allow.count, 1);
    cr_expect_eq(p->subscribe_allow.count, 1);
    cr_expect(is_refused_at("authorization { users: [ { user: ali, password: sesame,\n"
                            "permissions { publish: a }, permission { subscribe: b } } ] }",
                            "n.conf:2:29: permission: "));
}

/* In nats-server, only the last block counts, which could open the node to everyone. */
Test(authorization, block_that_drops_earlier_entries_is_refused_with_both_lines)
{
    static const struct {
        const char *text;
        const char *error;
    } cases[] = {
        {USERS "\nport: 1\nauthorization { timeout: 3 }",
         "n.conf:3:1: authorization replaces the block at n.conf:1 and drops \"users\" of line 1; "
         "write one block"},
        {"authorization {\n token: t\n}\nauthorization { timeout: 3 }",
         "n.conf:4:1: authorization replaces the block at n.conf:1 and drops \"token\" of line 2; "
         "write one block"},
        {"accounts { A {} }\naccounts { B {} }",
         "n.conf:2:1: accounts replaces the block at n.conf:1 and drops \"A\" of line 1; write one "
         "block"},
        {"authorization {\n users: [ { user: a, password: b } ]\n users: [ { user: b, password: b "
         "} ] }",
         "n.conf:3:2: users replaces the list at n.conf:2; write one list"},
        {"tls { cert_file: a }\ntls {}", "n.conf:2:1: tls replaces the block at n.conf:1 and drops "
                                         "\"cert_file\" of line 1; write one block"},
        {USERS "\ninclude timeout.conf", "timeout.conf:1:1: authorization replaces the block at "
                                         "n.conf:1 and drops \"users\" of line 1; write one block"},
    };

    write_file("timeout.conf", "authorization { timeout: 3 }");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        cr_expect(is_refused_at(cases[i].text, cases[i].error), "%s", err_text);
    cr_expect_not_null(config(USERS "\n" USERS), "a repetition drops nothing: %s", err_text);
}

Test(authorization, errors_are_reported_with_their_place)
{
    cr_expect(is_refused("authorization { token: 1, users: [] }",
                         "n.conf:1:24: Can not have a token and a users array"));
    cr_expect(is_refused("mappings { a: b }\nmaps { b: c }",
                         "n.conf:2:1: mappings: already set at n.conf:1"));
    cr_expect(is_refused("authorization { users: [ {\n password: a } ] }",
                         "n.conf:1:26: User entry requires a user"));
    cr_expect(is_refused_at(USERS "\nno_auth_user: eve", "n.conf:2:15: no_auth_user: "));
}

Test(authorization, reload_applies_it_without_showing_secrets)
{
    cr_assert_not_null(config(USERS));
    cr_assert_not_null(reload("authorization { token: secret }"), "%s", reload_text);
    cr_expect_str_eq(reload_text, "authorization: *** -> ***\n");
    cr_expect_eq(settings->options->auth->kind, AUTH_TOKEN);
}
