/* options: the configuration of a lookup daemon, as plain data.
 *
 * settings_table.c has a row for each field; lib/settings reads and frees them. docs/reference/lookupd-options.md
 * explains the options.
 *
 * Owns      its texts.
 * Threads   one. A reload creates a new struct. */
#ifndef NATTER_LOOKUPD_SERVER_OPTIONS_H
#define NATTER_LOOKUPD_SERVER_OPTIONS_H

#include "lib/base/process_settings.h"
#include "lib/net/tls/settings.h"
#include "lookupd/console/access/users.h"

#include <stdbool.h>
#include <stdint.h>

struct options {
    /* server */
    char *server_name; /* empty: the server ID */
    char *host;        /* address to listen on */
    int64_t port;      /* for nodes; -1: any free port */

    struct tls_settings tls; /* of the HTTP API */

    struct process_settings process; /* log and files */
    int64_t drain_timeout_ns;        /* 0: SIGTERM stops the daemon at once */

    /* nodes */
    char *cluster_name;       /* empty: any cluster */
    char *system_account;     /* of the nodes */
    bool trust_account_names; /* operator mode: requests may name an account instead of its key */
    char *cluster_user;       /* the user that nodes log in as; empty: no login */
    char *cluster_password;   /* one on each line: all are accepted */
    char *cluster_password_file;     /* the file with these passwords; empty: none */
    int64_t auth_timeout_ns;         /* for a node to log in */
    struct tls_settings cluster_tls; /* of the port for nodes */
    bool cluster_allow_non_tls;      /* with <cluster_tls>: nodes may also connect without TLS */
    int64_t ping_interval_ns;
    int64_t ping_max;         /* unanswered PINGs before a node is closed */
    int64_t tombstone_for_ns; /* how long a node that has left is still shown */
    int64_t max_nodes;
    int64_t max_subjects;           /* per node */
    int64_t max_memory_bytes;       /* 0: 3/4 of the cgroup's limit, or none */
    const struct conf_value *zones; /* the zone of each network */

    /* clients of the nodes */
    char *client_advertise;    /* empty: none */
    char *websocket_advertise; /* empty: none */

    /* HTTP API */
    char *http_host;
    int64_t http_port; /* 0: closed; -1: any free port */
    bool http_no_tls;
    const struct conf_value *http_users; /* the block; NULL: none */
    struct users *users;                 /* built from <http_users> */
    bool http_public_reads;
    bool http_public_discovery;
    char *http_trusted_proxies; /* networks, separated by spaces */
    char *http_allowed_hosts;   /* see lib/net/http/origin.h */
    bool relay_requires_tls;

    /* DNS */
    char *dns_host;
    int64_t dns_port; /* 0: closed; -1: any free port */
    char *datacenter;
    char *dns_domain;
    char *dns_accounts; /* separated by spaces */
    int64_t dns_ttl_ns;
};

#endif
