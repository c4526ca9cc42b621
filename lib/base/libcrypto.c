#include "lib/base/libcrypto.h"

#include <pthread.h>
#include <stdio.h>

#ifdef NATTER_STATIC

#define FUNCTION(name) .name = name,
struct libcrypto libcrypto = {LIBCRYPTO_FUNCTIONS(FUNCTION)};

const char *libcrypto_load(void)
{
    return NULL;
}

#else

#include <dlfcn.h>
#include <stdbool.h>

#define TEXT_OF(number) #number
#define LIBRARY_OF(version) "libcrypto.so." TEXT_OF(version)
#define LIBRARY LIBRARY_OF(OPENSSL_SHLIB_VERSION) /* the version that the headers belong to */

struct libcrypto libcrypto;
static char reason[256]; /* empty: the library is loaded */

static void load_once(void)
{
    void *library = dlopen(LIBRARY, RTLD_NOW);
    bool has_all = library != NULL;

#define LOAD(name) has_all = has_all && (*(void **)&libcrypto.name = dlsym(library, #name)) != NULL;
    LIBCRYPTO_FUNCTIONS(LOAD)
    if (!has_all) {
        snprintf(reason, sizeof reason,
                 "TLS, public keys and the HTTP API need " LIBRARY " (Debian: package libssl3): %s",
                 dlerror());
    }
}

const char *libcrypto_load(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, load_once);
    return reason[0] == '\0' ? NULL : reason;
}

#endif
