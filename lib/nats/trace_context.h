/* trace_context: checks the two headers of W3C Trace Context, which natter carries between HTTP and messages.
 *
 * Threads    Any. */
#ifndef NATTER_LIB_NATS_TRACE_CONTEXT_H
#define NATTER_LIB_NATS_TRACE_CONTEXT_H

#include "lib/base/bytes.h"

/* A traceparent is VERSION-TRACE-PARENT-FLAGS. Versions after 00 may have further fields. */
bool trace_context_is_parent(struct bytes text);

/* A tracestate is a list of 1 to 32 members "key=value", apart from empty ones. */
bool trace_context_is_state(struct bytes rest);

#endif
