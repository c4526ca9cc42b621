/* load_sample: how busy each worker's thread is, and how many CPUs are idle.
 *
 * Placement takes these samples a few times per second. They say how long a thread ran, how long it was ready to run
 * but got no CPU, and how many CPUs were idle.
 *
 * Ownership  It keeps the kernel's files open between samples.
 * Threads    One thread uses a sampler; it may sample any thread.
 * Cost       Each sample takes one system call for each thread, and some tens of microseconds for the machine. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_LOAD_SAMPLE_H
#define NATTER_NODE_RUNTIME_SYSTEM_LOAD_SAMPLE_H

#include "lib/base/system_file.h"
#include "node/runtime/system/cpus.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <time.h>

/* A thread that is being sampled. */
struct load_thread {
    clockid_t clock;  /* its CPU time */
    int schedstat_fd; /* -1 if the kernel does not keep these statistics */
    uint64_t cpu_ns;  /* at the last sample, like <wait_ns> */
    uint64_t wait_ns;
};

/* The load of a thread since the last sample, as shares of the elapsed time, 0 to 1. */
struct load_of_thread {
    double busy;    /* it ran */
    double waiting; /* it was ready but had no CPU; 0 if the kernel does not say */
};

/* Starts sampling <thread>, whose kernel thread id is <tid>. The thread must outlive the sampling.
 * False if its clock cannot be read. */
bool load_thread_open(struct load_thread *watched, pthread_t thread, pid_t tid,
                      const struct system_dirs *dirs);

/* Returns the load of the last <interval_ns>: the time since the previous sample, or since opening. */
struct load_of_thread load_thread_sample(struct load_thread *watched, uint64_t interval_ns);

void load_thread_close(struct load_thread *watched);

/* The CPUs of the machine. */
struct load_machine {
    struct cpu_mask cpus; /* the ones to sample */
    int stat_fd;          /* -1 if it cannot be read */
    uint64_t idle_ticks;  /* sum over these CPUs at the last sample */
    uint64_t all_ticks;
};

/* Starts sampling the given CPUs. */
void load_machine_open(struct load_machine *machine, const struct cpu_mask *cpus,
                       const struct system_dirs *dirs);

/* Returns how many CPUs were idle since the last sample, such as 1.5 of 4. Returns 0 if the system does not say,
 * or too little time has passed. */
double load_machine_sample_idle(struct load_machine *machine);

void load_machine_close(struct load_machine *machine);

#endif
