#include "lib/base/service_notify.h"

#include "lib/base/clock.h"

#include <criterion/criterion.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static int manager = -1; /* systemd's end */
static char folder[] = "/tmp/natter-notify-XXXXXX";
static char path[64];

/* Listens as systemd does, at <path> or at an abstract name that begins with '@'. */
static void listen_at(const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t len = strlen(name);

    memcpy(address.sun_path, name, len);
    if (name[0] == '@')
        address.sun_path[0] = '\0';
    manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
    cr_assert_geq(manager, 0);
    cr_assert_eq(bind(manager, (struct sockaddr *)&address,
                      (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)),
                 0);
    setenv("NOTIFY_SOCKET", name, 1);
}

static void start_manager(void)
{
    cr_assert_not_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/notify", folder);
    listen_at(path);
}

static void stop_manager(void)
{
    close(manager);
    unlink(path);
    rmdir(folder);
}

/* The next message, or "" if none has arrived. */
static const char *received(void)
{
    static char text[1024];
    ssize_t len = recv(manager, text, sizeof text - 1, 0);

    text[len < 0 ? 0 : len] = '\0';
    return text;
}

TestSuite(service_notify, .init = start_manager, .fini = stop_manager);

Test(service_notify, ready_carries_the_status)
{
    service_notify_ready("");
    cr_expect_str_eq(received(), "READY=1\nSTATUS=");
    service_notify_ready("reload refused");
    cr_expect_str_eq(received(), "READY=1\nSTATUS=reload refused");
}

Test(service_notify, long_status_is_cut)
{
    char status[2 * SERVICE_STATUS_MAX];

    memset(status, 'x', sizeof status);
    status[sizeof status - 1] = '\0';
    service_notify_ready(status);
    cr_expect_eq(strlen(received()), strlen("READY=1\nSTATUS=") + SERVICE_STATUS_MAX);
}

Test(service_notify, reloading_carries_the_monotonic_time)
{
    uint64_t before_us = clock_now_ns() / 1000;
    unsigned long long time_us = 0;

    service_notify_reloading();
    cr_assert_eq(sscanf(received(), "RELOADING=1\nMONOTONIC_USEC=%llu", &time_us), 1);
    cr_expect_geq(time_us, before_us);
    cr_expect_leq(time_us, clock_now_ns() / 1000);
}

Test(service_notify, stopping_asks_for_time)
{
    service_notify_stopping(90 * CLOCK_NS_PER_SEC);
    cr_expect_str_eq(received(), "STOPPING=1\nEXTEND_TIMEOUT_USEC=90000000");
}

Test(service_notify, abstract_socket_is_reached)
{
    char name[64];

    close(manager);
    snprintf(name, sizeof name, "@natter-test-%d", (int)getpid());
    listen_at(name);
    service_notify_ready("");
    cr_expect_str_eq(received(), "READY=1\nSTATUS=");
}

Test(service_notify, missing_or_invalid_socket_is_ignored)
{
    static const char *const names[] = {"", "@", "relative", "/no/such/socket"};
    char long_name[200];

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        setenv("NOTIFY_SOCKET", names[i], 1);
        service_notify_ready("");
    }
    memset(long_name, '/', sizeof long_name);
    long_name[sizeof long_name - 1] = '\0';
    setenv("NOTIFY_SOCKET", long_name, 1);
    service_notify_ready("");
    unsetenv("NOTIFY_SOCKET");
    service_notify_ready("");
    cr_expect_str_eq(received(), "");
}
