#include "lib/net/listener.h"
#include "tests/unit/runtime/running_node.h"

static void reload_while_stopping(struct worker *worker, void *arg)
{
    struct leaf_remote *remote = &settings->options->leaf_remotes[0];

    leaf_io_stop(&node.leaf_io);
    /* as if an earlier reload had freed it */
    remote->needs_tls = true;
    remote->tls.ca_file = (char *)(uintptr_t)"/missing";
    *(bool *)arg = leaf_io_load_tls(&node.leaf_io, worker->shard.options);
    remote->tls.ca_file = NULL;
}

Test(leaf_io, reload_while_stopping_ignores_old_remotes, .timeout = 300)
{
    bool is_loaded = false;

    start_node_with("leafnodes { remotes: [ { url: \"nats-leaf://127.0.0.1:1\" } ] }");
    run_on_worker(0, reload_while_stopping, &is_loaded);
    cr_expect(is_loaded);
    stop_node();
}

Test(leaf_io, each_leaf_node_tries_all_urls_in_an_order_of_its_own)
{
    unsigned after_first = 0; /* a bit for each URL */

    for (uint64_t seed = 0; seed < 50; seed++) {
        unsigned tried = 0;

        for (size_t i = 0, at = 0; i < 4; i++) {
            at = leaf_io_next_url(seed, at, 4);
            tried |= 1u << at;
        }
        cr_expect_eq(tried, 0xf);
        after_first |= 1u << leaf_io_next_url(seed, 0, 4);
    }
    cr_expect_eq(after_first, 0xe);
}

/* --- the test plays a proxy, and the hub behind it ---------------------------------------------- */

static struct listener *proxy;

static void start_node_with_proxy(const char *remote, const char *login)
{
    struct net_error error;
    char config[512];

    proxy = listener_open("127.0.0.1", 0, &error);
    cr_assert_not_null(proxy, "%s", error.text);
    snprintf(config, sizeof config,
             "leafnodes { reconnect: \"10ms\", dial_timeout: \"45s\", remotes: [\n"
             "{ %s, proxy { url: \"http://127.0.0.1:%u\" %s } } ] }",
             remote, (unsigned)listener_port(proxy), login);
    start_node_with(config);
}

static void expect_request(struct stream *leaf, const char *request)
{
    struct listener_accepted accepted;

    wait_for_socket(&(struct stream){.fd = listener_fd(proxy, 0)}, POLLIN);
    cr_assert_eq(listener_accept(proxy, 0, &accepted), LISTENER_ACCEPTED);
    stream_init(leaf, accepted.fd);
    read_until(leaf, request);
}

static void stop_node_and_proxy(struct stream *leaf)
{
    stop_node();
    stream_close(leaf);
    listener_close(proxy);
}

Test(leaf_io, leaf_node_logs_in_to_a_proxy_and_asks_for_the_path_of_its_url, .timeout = 300)
{
    struct stream leaf;

    start_node_with_proxy("url: \"ws://[::1]:80/bus\"", ", username: a, password: b");
    expect_request(&leaf, "CONNECT [::1]:80 HTTP/1.1\r\nHost: [::1]:80\r\n"
                          "Proxy-Authorization: Basic YTpi\r\n\r\n");
    say(&leaf, "HTTP/1.1 200 OK\r\n\r\n");
    read_until(&leaf, "GET /bus/leafnode HTTP/1.1\r\nHost: [::1]:80\r\n");
    stop_node_and_proxy(&leaf);
}

Test(leaf_io, info_may_arrive_together_with_the_answer_of_the_proxy, .timeout = 300)
{
    struct stream leaf;

    start_node_with_proxy("url: \"leaf://hub.invalid\"", "");
    expect_request(&leaf, "CONNECT hub.invalid:7422 HTTP/1.1\r\nHost: hub.invalid:7422\r\n\r\n");
    say(&leaf, "HTTP/1.0 200 Connection established\r\nVia: 1.0 proxy\r\n\r\n"
               "INFO {\"client_id\":1,\"info_on_connect\":true}\r\n");
    read_until(&leaf, "CONNECT {");
    stop_node_and_proxy(&leaf);
}

/* The node stops while it waits for the last answer. */
Test(leaf_io, urls_are_tried_in_their_order_with_no_randomize, .timeout = 300)
{
    struct stream leaf;

    start_node_with_proxy("urls: [a, b, c, d], no_randomize: true", "");
    expect_request(&leaf, "CONNECT a:");
    say(&leaf, "HTTP/1.1 403 Forbidden\r\n");
    stream_close(&leaf);
    expect_request(&leaf, "CONNECT b:");
    stream_close(&leaf);
    expect_request(&leaf, "CONNECT c:");
    stream_close(&leaf);
    expect_request(&leaf, "CONNECT d:");
    stream_close(&leaf);
    expect_request(&leaf, "CONNECT a:");
    stop_node_and_proxy(&leaf);
}
