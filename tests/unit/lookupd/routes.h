/* routes: lists the routes of all modules. */
#ifndef NATTER_TESTS_UNIT_LOOKUPD_ROUTES_H
#define NATTER_TESTS_UNIT_LOOKUPD_ROUTES_H

#include "lookupd/server/web.h"

/* Returns the path of route number <index>, in which '*' stands for a name. NULL after the last. */
static inline const char *api_route(size_t index, enum http_method *method)
{
    for (const struct api_module *const *m = web_modules; *m != NULL; m++) {
        for (const struct api_route *route = (*m)->routes; route->path != NULL; route++) {
            if (index-- == 0) {
                *method = route->method;
                return route->path;
            }
        }
    }
    return NULL;
}

#endif
