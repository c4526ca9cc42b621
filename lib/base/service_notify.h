/* service_notify: tells systemd when a server is ready, reloads and stops, as sd_notify(3) does.
 *
 *     service_notify_ready("");                       `systemctl start` returns, and services that need this one start
 *     service_notify_reloading();                     `systemctl reload` waits ...
 *     service_notify_ready("reload refused");         ... until here; `systemctl status` shows the text
 *     service_notify_stopping(30 * CLOCK_NS_PER_SEC);
 *
 * These functions do nothing if the unit is not of Type=notify, or if the process was started by something else: the
 * environment variable NOTIFY_SOCKET is then missing.
 *
 * Threads   Any, as long as none changes the environment. Allocates nothing.
 * Waits     For systemd to read earlier messages, at most a second. */
#ifndef NATTER_LIB_BASE_SERVICE_NOTIFY_H
#define NATTER_LIB_BASE_SERVICE_NOTIFY_H

#include <stdint.h>

#define SERVICE_STATUS_MAX 200 /* bytes; longer texts are cut */

/* The server accepts connections. Also ends a reload. <status> is one line for the operator; "" removes the last
 * one. */
void service_notify_ready(const char *status);

/* The server has begun to read its configuration again. */
void service_notify_reloading(void);

/* The server is stopping, and ends within <limit_ns>. systemd kills it after this time, or after the unit's
 * TimeoutStopSec if that is longer. */
void service_notify_stopping(uint64_t limit_ns);

#endif
