/* time_zone: how far the clocks of a zone are from UTC.
 *
 * It reads the system's files (RFC 8536) itself, because the C library knows only one zone for all threads.
 *
 * Threads    Any. Allocates nothing that outlives a call.
 * Cost       Reads a file of a few kilobytes in each call. */
#ifndef NATTER_LIB_BASE_TIME_ZONE_H
#define NATTER_LIB_BASE_TIME_ZONE_H

#include <stdbool.h>
#include <stdint.h>

/* Sets *offset_s to the seconds that <zone> is ahead of UTC at <wall_s>, in seconds since 1970. <zone> is a name such
 * as "Europe/Berlin", or "" for the zone of this process. False if the system has no such zone; "UTC" needs no file.
 * Any name is safe: none leads out of /usr/share/zoneinfo. */
bool time_zone_offset(const char *zone, int64_t wall_s, int64_t *offset_s);

#endif
