/* The password between nodes changes while the cluster runs, together with a nats-server that keeps the old one. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/support/c/numbered.h"
#include "tests/support/c/process.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { NATTER_NODES = 3, NATS_SERVER = NATTER_NODES, PLACES };

static char folder[] = "/tmp/natter-password-XXXXXX";
static char files[NATTER_NODES][64];

static void make_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
    for (int i = 0; i < NATTER_NODES; i++)
        snprintf(files[i], sizeof files[i], "%s/%d", folder, i);
}

static void clean_up(void)
{
    for (int i = 0; i < NATTER_NODES; i++)
        unlink(files[i]);
    rmdir(folder);
    mixed_fini();
}

TestSuite(cluster_password, .init = make_folder, .fini = clean_up, .timeout = 300);

/* Replaces the file in one step, as Kubernetes does. */
static void write_passwords(size_t at, const char *passwords)
{
    char fresh[sizeof files[0] + 4];
    FILE *file;

    snprintf(fresh, sizeof fresh, "%s.new", files[at]);
    file = fopen(fresh, "we");
    cr_assert_not_null(file);
    fputs(passwords, file);
    fclose(file);
    cr_assert_eq(rename(fresh, files[at]), 0);
}

/* The same for a running node, and waits until it has read the file for the <reloads>th time. */
static void change_passwords(struct cluster *cluster, size_t at, const char *passwords, int reloads)
{
    write_passwords(at, passwords);
    cr_assert_geq(node_await_log_count(cluster_node(cluster, at), "changed=yes", reloads), reloads);
}

static void restart(struct cluster *cluster, size_t at)
{
    cluster_kill(cluster, at);
    cluster_start(cluster, at);
    cr_assert(cluster_meshed(cluster));
}

Test(cluster_password, changes_while_the_cluster_runs)
{
    static char blocks[NATTER_NODES][160];
    struct cluster_place places[PLACES] = {{0}};
    struct numbered_report report;
    struct numbered *pair;
    struct cluster *cluster;

    for (size_t i = 0; i < NATTER_NODES; i++) {
        write_passwords(i, "old\n");
        snprintf(blocks[i], sizeof blocks[i],
                 "    authorization { user: u, password_file: \"%s\" }\n", files[i]);
        places[i].cluster_lines = blocks[i];
        places[i].lines = "reload_on_change: true\n";
    }
    mixed_kinds("nats", &places[NATS_SERVER]);
    places[NATS_SERVER].user = "u";
    places[NATS_SERVER].password = "old";
    cluster = mixed_begin(places, PLACES);
    pair = numbered_start(&(struct numbered_options){.from_url = cluster_url(cluster, 0),
                                                     .to_url = cluster_url(cluster, 1)});

    /* Node 1 has not read the new file when node 2 starts. */
    change_passwords(cluster, 0, "new\nold\n", 1);
    write_passwords(2, "new\nold\n");
    restart(cluster, 2);
    change_passwords(cluster, 1, "new\nold\n", 1);
    restart(cluster, 2);

    /* Node 0 does not accept the old password any more. */
    change_passwords(cluster, 0, "new\n", 2);
    restart(cluster, 2);
    change_passwords(cluster, 1, "new\n", 2);

    report = numbered_stop(pair);
    cr_expect_eq(report.lost, 0, "%d of %d were lost", (int)report.lost, (int)report.published);
    cr_expect_eq(report.disconnects, 0);
    cr_expect_eq(node_log_count(cluster_node(cluster, 0), "reload.failed"), 0);
    mixed_end();
}
