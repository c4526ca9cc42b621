/* hcl: reads HCL 1, the language of Consul's configuration files, and returns the equivalent JSON.
 *
 *     services { name = "web", tags = ["a"] }          {"services": [{"name": "web", "tags": ["a"]},
 *     services { name = "db" }                                       {"name": "db"}],
 *     segment "east" { port = 8303 }                    "segment": {"east": {"port": 8303}}}
 *
 * lib/base/conf.h reads a similar language, but gives other meanings to bare words, "$", "include" and "010". Heredocs,
 * escapes other than \n \r \t \" \\, and repeated keys that are not blocks are errors.
 *
 * Threads   Any. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_HCL_H
#define NATTER_CLI_COMMANDS_SERVICES_HCL_H

#include "lib/base/bytes.h"

#include <jansson.h>

#define HCL_DEPTH_MAX 64 /* of blocks, labels and lists */

/* Returns a new object. Or returns NULL, and sets the <line> and <text> of *error. That text never quotes the file,
 * which may contain secrets. */
json_t *hcl_read(struct bytes text, json_error_t *error);

#endif
