/* host: a simulated machine, and the program that runs on it.
 *
 * The network deals only with hosts. A program reacts to its connections through struct sim_program.
 * Nodes and lookup daemons both begin with a struct sim_host.
 *
 *     DOWN --start--> UP --stop, crash--> DOWN
 *                     UP --pause--> PAUSED --resume--> UP     like SIGSTOP and SIGCONT
 *
 * After a stop the machine still answers, with resets and refused connections. After a crash it is silent.
 * Each host's clock is ahead of virtual time by its own amount.
 *
 * Threads  One. */
#ifndef NATTER_TESTS_SIM_HOST_H
#define NATTER_TESTS_SIM_HOST_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

#include <stdbool.h>
#include <stdint.h>

#define SIM_HOSTS_MAX 512
#define SIM_IP_MAX 32
#define SIM_NAME_MAX 32
#define SIM_WALL_NS UINT64_C(1796079326123000000) /* wall clock when virtual time begins */

struct sim;
struct sim_end;
struct sim_host;

/* A program's callbacks. They run while the host is up, unless noted otherwise. A connection's <end> belongs to
 * the program from connected() until the program closes it (network.h) or abandon() is called. */
struct sim_program {
    void (*start)(struct sim_host *host);
    /* Frees everything, including connections, with sim_network_abandon(). The host is up or paused. */
    void (*end)(struct sim_host *host);
    void (*pause)(struct sim_host *host);
    void (*resume)(struct sim_host *host); /* runs before its connections resume */

    void (*connected)(struct sim_end *end);
    void (*read)(struct sim_end *end, struct bytes text);
    void (*hang_up)(struct sim_end *end, enum status why); /* nothing can be written any more */
    void (*has_room)(struct sim_end *end);
    void (*abandon)(struct sim_end *end); /* free the connection's state; nothing is sent */
    bool (*has_output)(const struct sim_end *end); /* output is waiting */
};

enum sim_host_state { HOST_DOWN, HOST_UP, HOST_PAUSED };

struct sim_host {
    const struct sim_program *program;
    struct sim *sim;
    unsigned index;
    enum sim_host_state state;
    bool is_there;        /* the machine answers, even if the program is stopped */
    uint32_t incarnation; /* incremented by each start and end */
    uint32_t moves;       /* how often its address has changed */
    uint16_t port;        /* listens here; 0: nowhere */
    uint64_t clock_ahead_ns;
    int64_t wall_error_ns; /* of its wall clock, from its next start on */
    char name[SIM_NAME_MAX];
    char ip[SIM_IP_MAX];
};

/* Initializes a host that is down and has an address. The caller sets its name. */
void sim_host_init(struct sim_host *host, const struct sim_program *program, struct sim *sim,
                   unsigned index);

void sim_host_start(struct sim_host *host);

/* Ends the program. The machine closes its connections. */
void sim_host_stop(struct sim_host *host);

/* The machine disappears without closing its connections. */
void sim_host_crash(struct sim_host *host);

void sim_host_pause(struct sim_host *host);
void sim_host_resume(struct sim_host *host);

/* Changes the address. The host must be down. */
void sim_host_move(struct sim_host *host);

/* The time by its own clock. */
uint64_t sim_host_now(const struct sim_host *host);

static inline bool sim_host_runs(const struct sim_host *host)
{
    return host->state != HOST_DOWN;
}

#endif
