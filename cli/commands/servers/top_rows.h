/* top_rows: the rows of `natter top`, with rates since the previous ones.
 *
 *     {"key": "N...", "name": "n1", "cpu": 3.5, "in_msgs": 120000, "in_msgs_rate": 5012, ...}
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_SERVERS_TOP_ROWS_H
#define NATTER_CLI_COMMANDS_SERVERS_TOP_ROWS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Rows of nodes, from answers to VARZ (server_source.h). */
json_t *top_rows_of_servers(const json_t *answers);

/* Rows of clients, from answers to CONNZ. */
json_t *top_rows_of_clients(const json_t *answers);

/* Adds a member "..._rate" for each counter: its growth per second since <before>, which was
 * <elapsed_ns> earlier. Without an earlier row with the same "key" there are no rates.
 * <before> may be NULL. */
void top_rows_add_rates(json_t *rows, const json_t *before, uint64_t elapsed_ns);

/* The number of rows that have rates. */
size_t top_rows_count_rates(const json_t *rows);

/* The sum of a member over all rows. */
double top_rows_sum(const json_t *rows, const char *member);

/* Writes the messages per second of all rows: "5 msgs/s from clients, 9 to them". Each server that a message passes
 * counts it, so for servers this is the clients' part. Old nats-servers do not report that; then the text says that
 * routes are included. */
void top_rows_write_rates(const json_t *rows, bool are_servers, char *out, size_t size);

#endif
