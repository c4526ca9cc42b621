/* Finds the feature that stores messages. All layers of the broker call it, so its table is defined in the lowest. */
#include "node/broker/api/store.h"

#include "node/broker/api/module.h"

const struct store_callbacks *store_callbacks;
unsigned store_slot;

/* Runs before main(), so all threads can read the two variables without a lock. */
__attribute__((constructor)) static void find_store(void)
{
    MODULES_WITH (entry, store) {
        store_callbacks = entry->module->store;
        store_slot = (unsigned)(entry - modules);
    }
}
