/* tenant_figures: the usage that a node reports for each tenant at /tenantz, and that a lookup daemon combines. */
#ifndef NATTER_LIB_NATS_TENANT_FIGURES_H
#define NATTER_LIB_NATS_TENANT_FIGURES_H

#include <stdint.h>
#include <string.h>

enum tenant_figure : uint8_t {
    TENANT_MSGS,
    TENANT_BYTES,
    TENANT_DELIVERIES,
    TENANT_STORED_MSGS,
    TENANT_STORED_BYTES,
    TENANT_EVICTIONS,
    TENANT_WAITING_JOBS,
    TENANT_REFUSED_JOBS,
    TENANT_FIGURES /* as an order of rows: by name */
};

#define TENANT_ORDERS_TEXT                                                                         \
    "msgs, bytes, deliveries, stored_msgs, stored_bytes, evictions, waiting_jobs, refused_jobs "   \
    "or tenant"

/* The most rows in a node's answer. With short names, they fit into its size limit. */
constexpr uint32_t TENANT_ROWS_MAX = 20'000;

/* Returns the member of a row that has the figure; for TENANT_FIGURES, the one with the name. */
static inline const char *tenant_figure_name(unsigned figure)
{
    static const char *const names[] = {"msgs",         "bytes",        "deliveries",
                                        "stored_msgs",  "stored_bytes", "evictions",
                                        "waiting_jobs", "refused_jobs", "tenant"};

    return names[figure];
}

/* Whether each node counts its own replica of the same messages, so that a sum would count them several times. */
static inline bool tenant_figure_is_replicated(unsigned figure)
{
    return figure >= TENANT_STORED_MSGS && figure <= TENANT_EVICTIONS;
}

/* Reads the parameter "sort", which may be empty. False if it names no order. */
static inline bool tenant_figure_read_order(const char *text, unsigned *order)
{
    *order = TENANT_MSGS;
    while (text[0] != '\0' && *order <= TENANT_FIGURES &&
           strcmp(text, tenant_figure_name(*order)) != 0)
        ++*order;
    return *order <= TENANT_FIGURES;
}

#endif
