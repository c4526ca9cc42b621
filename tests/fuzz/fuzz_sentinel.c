/* fuzz_sentinel: any input from a Redis client of a lookup daemon, while nodes come and go.
 *
 * The first byte chooses how input is split. The rest is the input, but each byte from 0xFD on drains or undrains
 * one of three nodes. The daemon may send only whole lines, must hold back little input, and must free
 * all memory. */
#include "lib/base/log.h"
#include "lookupd/registry/gate/sentinel.h"
#include "tests/unit/lookupd/fixture.h"

#include <assert.h>
#include <stdlib.h>

#define INPUT_MAX 65536
#define FIRST_NODE_BYTE 0xFD

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct sentinel *client;
static struct server *nodes[3];

static void take_output(void *owner)
{
    struct bytes out = buffer_bytes(&client->out);

    (void)owner;
    if (client->out.has_failed)
        assert(client->is_closing);
    else if (out.len > 0)
        assert(out.len >= 3 && memcmp(out.data + out.len - 2, "\r\n", 2) == 0);
    if (out.len > 0)
        buffer_take(&client->out, out.len);
}

static void set_drained(size_t index, bool is_drained)
{
    member_of(nodes[index])->is_drained = is_drained;
    registry_report_member(&fixture.registry, member_of(nodes[index]));
}

static void open_fixture(void)
{
    static const char *const ids[] = {"a", "b", "c"};

    log_open(&(struct log_options){.level = LOG_ERROR});
    fixture_open();
    for (size_t i = 0; i < 3; i++)
        nodes[i] =
            server_registers_with(ids[i], "shop", ",\"redis\":{\"urls\":[\"0.0.0.0:6379\"]}");
}

/* Passes the first <count> bytes of <held> in a block of exactly that size. Returns how many remain. */
static size_t send_input(char *held, size_t count)
{
    char *block = malloc(count);
    size_t used;

    assert(block != NULL);
    memcpy(block, held, count);
    used = sentinel_input(client, bytes_of(block, count));
    free(block);
    assert(used <= count && count - used <= SENTINEL_COMMAND_MAX + 64);
    take_output(NULL);
    if (used > 0)
        memmove(held, held + used, count - used);
    return count - used;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const size_t pieces[] = {SIZE_MAX, 1, 7, 512};
    static char held[INPUT_MAX];
    struct sentinels *group;
    size_t count = 0;

    if (size < 1 || size > INPUT_MAX)
        return 0;
    if (nodes[0] == NULL)
        open_fixture();
    group = sentinels_new(&fixture.registry, take_output);
    client = sentinel_new(group, "192.0.2.1", NULL);
    for (size_t i = 0; i < 3; i++) {
        set_drained(i, false);
        assert(member_of(nodes[i])->redis_address[0] != '\0');
    }
    for (size_t at = 1; at < size; at++) {
        bool is_for_node = data[at] >= FIRST_NODE_BYTE;
        size_t index = (size_t)data[at] - FIRST_NODE_BYTE;

        if (!is_for_node)
            held[count++] = (char)data[at];
        if (count > 0 && (is_for_node || at % pieces[data[0] & 3] == 0 || at == size - 1))
            count = send_input(held, count);
        if (is_for_node) {
            set_drained(index, !member_of(nodes[index])->is_drained);
            fixture.registry.now_ns += at % 3 * SENTINEL_SWITCH_NS / 2;
            sentinels_tick(group);
            assert(sentinels_next_due(group) > fixture.registry.now_ns);
        }
    }
    sentinel_free(client);
    sentinels_free(group);
    return 0;
}
