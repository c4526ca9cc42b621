/* login_limits: refuses an address that sends too many wrong passwords for one user.
 *
 *     if (!login_limits_allow(&limits, network, user, now_ns))  refuse, without looking at the password
 *     if (the password is wrong)                                login_limits_note_failure(...)
 *
 * Each pair of a network and a user may fail LOGIN_FAILURES_MAX times, and then once in LOGIN_FAILURE_SECONDS. So
 * nobody can guess a password quickly, nor lock out users at other addresses, or other users at the same one. Pass ""
 * for names that are not configured: they share one pair in each network, so invented names take no room.
 *
 * Ownership  Owns an entry for each pair with recent failures. An entry is only removed when its failures are
 *            forgotten.
 * Threads    One at a time.
 * Limits     LOGIN_LIMITS_PAIRS pairs. Beyond that, further pairs are not limited, so that nobody can be locked out. A
 *            failure is remembered for six seconds, so this takes 11,000 wrong passwords per second, from as many
 *            networks. Somebody who has these gains nothing by it. */
#ifndef NATTER_LIB_LOGIN_LOGIN_LIMITS_H
#define NATTER_LIB_LOGIN_LOGIN_LIMITS_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"

#define LOGIN_FAILURES_MAX 20
#define LOGIN_FAILURE_SECONDS 6 /* a failure counts for this long after the one before it */
#define LOGIN_LIMITS_PAIRS 65536

/* A zeroed struct has no failures. */
struct login_limits {
    struct table pairs;
    /* when entries without failures were last removed because there were too many */
    uint64_t swept_ns;
};

void login_limits_fini(struct login_limits *limits);

/* False if there are too many failures. After a slow check, ask again before using its result: other passwords that
 * were checked at the same time may have failed. */
bool login_limits_allow(const struct login_limits *limits, uint64_t network, struct bytes user,
                        uint64_t now_ns);

/* Counts a wrong password. */
void login_limits_note_failure(struct login_limits *limits, uint64_t network, struct bytes user,
                               uint64_t now_ns);

#endif
