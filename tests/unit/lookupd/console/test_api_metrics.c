/* GET /metrics */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(api_metrics, .init = fixture_open, .fini = close_fixture);

/* Fails unless the answer contains exactly this line. */
static void expect_line(const char *line)
{
    const char *text = ask_text("/metrics");

    cr_expect_eq(count_of(text, text_of("\n%s\n", line)), 1, "no line \"%s\" in\n%s", line, text);
}

static void sends_load(struct server *server, const char *statsz)
{
    const char *json = text_of("{\"server\":{\"id\":\"%s\"},\"statsz\":{%s}}", server->id, statsz);

    says(server, "RMSG $SYS $SYS.SERVER.%s.STATSZ %zu\r\n%s\r\n", server->id, strlen(json), json);
}

Test(api_metrics, describes_the_daemon)
{
    cr_expect_str_eq(ask("/metrics")->content_type, "text/plain; version=0.0.4; charset=utf-8");
    facts = (struct api_facts){.http_answers = {0, 0, 7, 0, 4, 1},
                               .http_connections = 2,
                               .http_streams = 3,
                               .resident_bytes = 5000000};
    says(server_registers("a"), "RS+ $G foo\r\nRS+ $G $SRV.PING.adder.1\r\n");
    server_leaves(server_registers("b"));
    expect_line("natter_lookupd_build_info{version=\"" NATTER_VERSION "\"} 1");
    expect_line("natter_lookupd_nodes_joined_total 2");
    expect_line("natter_lookupd_nodes_lost_total 1");
    expect_line("natter_lookupd_subjects 2");
    expect_line("natter_lookupd_service_instances 1");
    expect_line("natter_lookupd_interest_total 2");
    expect_line("natter_lookupd_tombstones 1");
    expect_line("natter_lookupd_events_total 5");
    expect_line("natter_lookupd_http_answers_total{class=\"2xx\"} 7");
    expect_line("natter_lookupd_http_answers_total{class=\"5xx\"} 1");
    expect_line("natter_lookupd_http_connections 2");
    expect_line("natter_lookupd_event_streams 3");
    expect_line("natter_lookupd_resident_memory_bytes 5000000");
}

Test(api_metrics, nodes_are_counted_by_cluster_and_state)
{
    server_registers("a");
    server_registers("b");
    server_registers_with("c", "farm", "");
    ask("POST /nodes/b/drain");
    ask("POST /nodes/c/tombstone");
    expect_line("natter_lookupd_nodes{cluster=\"shop\",state=\"up\"} 1");
    expect_line("natter_lookupd_nodes{cluster=\"shop\",state=\"draining\"} 1");
    expect_line("natter_lookupd_nodes{cluster=\"shop\",state=\"tombstoned\"} 0");
    expect_line("natter_lookupd_nodes{cluster=\"farm\",state=\"tombstoned\"} 1");
}

Test(api_metrics, shows_nodes_that_disappeared_without_notice)
{
    struct server *leaving = server_registers("a");

    says(leaving, "%s", info_line("a", "shop", ",\"ldm\":true"));
    server_leaves(leaving);
    server_leaves(server_registers("b"));
    cr_expect_eq(count_of(ask_text("/metrics"), "\nnatter_lookupd_lost_node_time_seconds{"), 1);
    cr_expect_eq(count_of(ask_text("/metrics"), "{node=\"name-b\",id=\"b\",cluster=\"shop\","), 1);
    server_registers_with("b2", "shop", ",\"server_name\":\"name-b\"");
    cr_expect_eq(count_of(ask_text("/metrics"), "\nnatter_lookupd_lost_node_time_seconds{"), 0,
                 "it has been restarted");
}

Test(api_metrics, describes_each_node_by_its_last_load_report)
{
    struct server *a = server_registers_with("a", "shop", ",\"zone\":\"east\"");

    cr_expect_eq(count_of(ask_text("/metrics"), "\nnatter_node_connections"), 0);
    sends_load(a, "\"connections\":3,\"cpu\":12.5,\"mem\":7000000,\"received\":{\"msgs\":10}");
#define LABELS "{node=\"name-a\",id=\"a\",cluster=\"shop\",zone=\"east\"} "
    expect_line("natter_node_connections" LABELS "3");
    expect_line("natter_node_cpu_percent" LABELS "12.5");
    expect_line("natter_node_resident_memory_bytes" LABELS "7000000");
    expect_line("natter_node_in_msgs_total" LABELS "10");
    expect_line("natter_node_client_in_msgs_total" LABELS "10");
    expect_line("natter_node_out_bytes_total" LABELS "0");
    expect_line("natter_node_subjects" LABELS "0");
}

Test(api_metrics, labels_are_escaped)
{
    server_registers_with("a", "sh\\\"\\\\\\nop", ",\"server_name\":\"n\\n\"");
    expect_line("natter_lookupd_nodes{cluster=\"sh\\\"\\\\\\nop\",state=\"up\"} 1");
    expect_line(
        "natter_node_subjects{node=\"n\\n\",id=\"a\",cluster=\"sh\\\"\\\\\\nop\",zone=\"\"} 0");
}

/* Each metric begins with its HELP and TYPE lines, and all its samples follow. */
Test(api_metrics, samples_follow_their_help_and_type)
{
    char described[64] = "";
    const char *line;

    sends_load(server_registers("a"), "\"connections\":3");
    sends_load(server_registers("b"), "\"connections\":4");
    for (line = ask_text("/metrics"); *line != '\0'; line = strchr(line, '\n') + 1) {
        const char *word = strncmp(line, "# ", 2) == 0 ? line + strlen("# HELP ") : line;
        size_t len = strcspn(word, " {\n");

        cr_assert_not_null(strchr(line, '\n'));
        cr_assert_lt(len, sizeof described);
        if (strncmp(line, "# HELP ", 7) == 0) {
            memcpy(described, word, len);
            described[len] = '\0';
        }
        cr_expect_eq(strlen(described), len);
        cr_expect_eq(strncmp(word, described, len), 0, "%.*s belongs to %s", (int)len, word,
                     described);
    }
}
