/* incident_json: an incident as a JSON object, in the file, between daemons, and in the HTTP API.
 *
 *     {"at":"2026-11-30T22:55:26.123Z","kind":"node.lost","cluster":"shop","node":"n1","node_id":"NA..",
 *      "reason":"silent","nodes":5}
 *
 * Empty texts and numbers that are 0 are left out.
 *
 * Threads   The registry's thread. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_INCIDENT_JSON_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_INCIDENT_JSON_H

#include "lib/base/buffer.h"
#include "lookupd/registry/catalog/incidents.h"

struct json_t;
struct registry;

/* Writes the object without its closing brace. <incident> is from the list. */
void incident_json_begin(struct buffer *out, const struct incident *incident);

/* False if <object> is no incident. The texts of *out belong to <object>. */
bool incident_json_read(const struct json_t *object, struct incident *out);

/* Writes the incidents whose number is above <after>, one on each line. */
void incident_json_write_lines(struct buffer *out, const struct incidents *incidents,
                               uint64_t after);

/* Adds the incidents of such lines, and shows the nodes that are lost according to them. <lines> may be any bytes.
 * Returns the number of lines that are no incident, or too far ahead of the clock. */
size_t incident_json_load_lines(struct registry *registry, struct bytes lines);

#endif
