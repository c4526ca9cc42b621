#include "cli/client/inbox.h"

#include "cli/base/report.h"
#include "lib/base/clock.h"

#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

constexpr size_t MALLOC_BYTES = 16; /* its overhead for each block */

static size_t size_of(const struct nats_message *m)
{
    return sizeof(struct inbox_message) + nats_message_size(m);
}

/* Standard error may be the same full pipe for which the command is waiting. The warning must not block then. */
static void drop_message(struct inbox *inbox)
{
    inbox->dropped_count++;
    if (!inbox->has_warned &&
        poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, 0) > 0) {
        report_error("losing messages: they arrive faster than they can be printed");
        inbox->has_warned = true;
    }
}

static void add_message(void *arg, const struct nats_message *message)
{
    struct inbox *inbox = arg;
    size_t size = size_of(message);
    struct inbox_message *added =
        inbox->bytes + size + MALLOC_BYTES <= inbox->bytes_max ? malloc(size) : nullptr;

    if (added == nullptr) {
        drop_message(inbox);
        return;
    }
    *added = (struct inbox_message){.arrived_ns = clock_wall_ns()};
    added->parts = nats_message_copy(message, added->texts);
    *(inbox->first != nullptr ? &inbox->last->next : &inbox->first) = added;
    inbox->last = added;
    inbox->count++;
    inbox->bytes += size + MALLOC_BYTES;
}

uint64_t inbox_subscribe(struct inbox *inbox, struct connection *c, struct nats_subscription wanted)
{
    wanted.handle = add_message;
    wanted.arg = inbox;
    return nats_client_subscribe(&c->client, &wanted);
}

struct inbox_message *inbox_take(struct inbox *inbox)
{
    struct inbox_message *taken = inbox->first;

    if (taken != nullptr) {
        inbox->first = taken->next;
        inbox->count--;
        inbox->bytes -= size_of(&taken->parts) + MALLOC_BYTES;
    }
    return taken;
}

void inbox_fini(struct inbox *inbox)
{
    while (inbox->first != nullptr)
        free(inbox_take(inbox));
}
