/* The only list of protocols and features. broker/api/module.h says what a module is. */
#include "node/broker/api/module.h"

/* Each row has the module's directory, then its options and its flags, which a node without the module refuses. A block
 * stands for all options in it. Features come first: see FEATURES_MAX. */
/* clang-format off */
#define MODULES(X) \
    /* features */ \
    X(work_queues, "work_queues", NULL) \
    X(values, "last_value", NULL) \
    X(operator, "operator operators root roots root_operator root_operators trusted_keys trusted resolver " \
                "account_resolver accounts_resolver resolver_preload resolver_pinned_accounts resolver_tls " \
                "default_sentinel", NULL) \
    \
    /* protocols */ \
    X(redis, "redis", "redis_port") \
    X(http, "websocket.http", NULL) \
    X(mqtt, "mqtt websocket.mqtt", "mqtt_port") \
    \
    /* in node/monitor, and in each build */ \
    X(system_account, NULL, NULL)
#define HAS_system_account 1
/* clang-format on */

#define NUMBER(name, keys, flags) SLOT_##name,
enum { MODULES(NUMBER) SLOT_COUNT };
_Static_assert(SLOT_COUNT <= MODULES_MAX, "raise MODULES_MAX");
_Static_assert(SLOT_operator <= FEATURES_MAX,
               "raise FEATURES_MAX"); /* it has no state in clients */
static_assert(SLOT_operator + 1 == SLOT_redis,
              "add a feature before operator, and a protocol after redis");

#define DECLARE(name, keys, flags)                                                                 \
    extern const struct module name##_module;                                                      \
    const unsigned name##_slot = SLOT_##name;
MODULES(DECLARE)

#define ENTRY(name, keys, flags) {#name, HAS_##name ? &name##_module : &module_absent, keys, flags},
const struct module module_absent = {0};
const struct module_entry modules[] = {MODULES(ENTRY){0}};
