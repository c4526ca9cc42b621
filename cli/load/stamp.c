#include "cli/load/stamp.h"

#include <pthread.h>
#include <string.h>

#include "lib/base/system_file.h"

#define MACHINE_LEN 8 /* digits */
#define TIME_LEN 16

static char machine[MACHINE_LEN + 1] = "00000000";
static pthread_once_t machine_once = PTHREAD_ONCE_INIT;

/* The kernel chooses a new id whenever it starts, which also restarts the clock. */
static void read_machine(void)
{
    system_file_read("/proc/sys/kernel/random/boot_id", machine, MACHINE_LEN, &(struct bytes){0});
}

void stamp_write(char *payload, uint64_t now_ns)
{
    static const char digits[] = "0123456789abcdef";

    pthread_once(&machine_once, read_machine);
    *payload++ = '@';
    payload = mempcpy(payload, machine, MACHINE_LEN);
    *payload++ = ':';
    for (int i = TIME_LEN - 1; i >= 0; i--, now_ns >>= 4)
        payload[i] = digits[now_ns & 15];
}

bool stamp_read(const char *payload, size_t len, uint64_t *sent_ns)
{
    uint64_t ns = 0;

    if (len < STAMP_LEN || *payload != '@')
        return false;
    pthread_once(&machine_once, read_machine);
    if (memcmp(payload + 1, machine, MACHINE_LEN) != 0 || payload[1 + MACHINE_LEN] != ':')
        return false;
    for (const char *at = payload + STAMP_LEN - TIME_LEN; at < payload + STAMP_LEN; at++) {
        if (*at >= '0' && *at <= '9')
            ns = ns << 4 | (uint64_t)(*at - '0');
        else if (*at >= 'a' && *at <= 'f')
            ns = ns << 4 | (uint64_t)(*at - 'a' + 10);
        else
            return false;
    }
    *sent_ns = ns;
    return true;
}
