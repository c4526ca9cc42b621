/* Reports the features that a client of a protocol module asks for and natter lacks: see client_note_unsupported() in
 * api/protocol.h. Each account logs each warning once, so that a fleet of equal clients does not flood the log. */
#include "lib/base/log.h"
#include "node/broker/account/account.h"
#include "node/broker/session/protocol_session.h"
#include "node/broker/shard/shard.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#define UNSUPPORTED_NAME_MAX 24  /* bytes; a longer name is cut */
#define UNSUPPORTED_LIST_MAX 100 /* bytes; a client's further names are left out */
#define WARNINGS_MAX 64          /* an account's further warnings are not logged */

struct warnings {
    _Atomic uint64_t digests[WARNINGS_MAX]; /* of their names; 0: free */
};

/* NULL if memory runs out. Several shards may call it at once. */
static struct warnings *warnings_of(struct account *account)
{
    struct warnings *known = atomic_load(&account->warnings);

    if (known == NULL) {
        struct warnings *empty = calloc(1, sizeof *empty);

        if (atomic_compare_exchange_strong(&account->warnings, &known, empty))
            return empty;
        free(empty);
    }
    return known;
}

/* Adds <name> to the account's set of warnings, without a lock. True if it is new, and there was room for it. */
static bool is_first_warning(struct account *account, const char *name)
{
    struct warnings *warnings = warnings_of(account);
    uint64_t digest = bytes_digest(bytes_of_str(name), 0) | 1;
    uint64_t known = 0;

    for (size_t i = 0; warnings != NULL && i < WARNINGS_MAX && known != digest; i++) {
        known = atomic_load(&warnings->digests[i]);
        if (known == 0 && atomic_compare_exchange_strong(&warnings->digests[i], &known, digest))
            return true;
    }
    return false;
}

/* False if the client's list has the name already, or has no room for it. */
static bool add_unsupported(struct client *c, const char *name)
{
    const char *before = c->connect.unsupported == NULL ? "" : c->connect.unsupported;
    char list[UNSUPPORTED_LIST_MAX + 1];
    char *copy;

    for (struct bytes rest = bytes_of_str(before); rest.len > 0;) {
        if (bytes_equal_str(bytes_take_until(&rest, ' '), name))
            return false;
    }
    if (snprintf(list, sizeof list, "%s%s%s", before, before[0] == '\0' ? "" : " ", name) >
            UNSUPPORTED_LIST_MAX ||
        (copy = bytes_dup(bytes_of_str(list))) == NULL)
        return false;
    free(c->connect.unsupported);
    c->connect.unsupported = copy;
    return true;
}

bool client_note_unsupported(struct client *c, struct bytes what, enum harm harm,
                             const char *consequence)
{
    bool is_refused =
        client_protocol_settings(c->port_kind, c->peer.shard->options)->refuse_unsupported >= harm;
    char name[UNSUPPORTED_NAME_MAX + 1] = "_";

    for (size_t i = 0; i < what.len && i < UNSUPPORTED_NAME_MAX; i++) {
        unsigned char byte = (unsigned char)what.data[i];

        name[i] = (char)(isalnum(byte) ? tolower(byte) : '_');
    }
    if (is_first_warning(c->account, name)) {
        log_event(harm == HARMFUL ? LOG_WARN : LOG_INFO, "account.unsupported",
                  "account=\"%s\" cid=%llu name=\"%.100s\" asks_for=%s text=\"%s\"",
                  c->account->name, (unsigned long long)c->peer.cid, session_view(c).name, name,
                  consequence);
    }
    if (add_unsupported(c, name) && (harm == HARMFUL || is_refused)) {
        log_ratelimited(LOG_INFO, "client.unsupported",
                        "cid=%llu ip=%s account=\"%s\" name=\"%.100s\" asks_for=%s refused=%s",
                        (unsigned long long)c->peer.cid, c->peer.ip, c->account->name,
                        session_view(c).name, name, is_refused ? "true" : "false");
    }
    if (is_refused)
        client_reject(c, STATUS_UNSUPPORTED);
    return !is_refused;
}

void protocol_warn_of_all_subjects(struct client *c, struct bytes pattern)
{
    if ((bytes_equal_str(pattern, ">") || bytes_equal_str(pattern, "*.>")) &&
        is_first_warning(c->account, ">")) {
        log_event(
            LOG_WARN, "client.subscribes_to_all",
            "account=\"%s\" cid=%llu type=%s name=\"%.100s\" text=\"While this subscription lasts, "
            "requests in the account time out instead of getting No Responders. Narrow it, or give "
            "such clients an account of their own\"",
            c->account->name, (unsigned long long)c->peer.cid, protocol_of(c)->name,
            session_view(c).name);
    }
}
