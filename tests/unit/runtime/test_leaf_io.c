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
