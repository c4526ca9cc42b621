/* fuzz_gate: any input from a client of a lookup daemon's gate.
 *
 * The first byte chooses how many nodes are available (0 to 3) and how input is split. The rest is the input. The gate
 * may send only whole lines of INFO, PONG and -ERR, must count only clients that send CONNECT, and must free all
 * memory. */
#include "lib/base/log.h"
#include "lookupd/gate/gate.h"
#include "tests/unit/lookupd/fixture.h"

#include <assert.h>
#include <jansson.h>
#include <stdlib.h>

#define INPUT_MAX 65536

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct gate gate;

static void check_info(struct bytes json)
{
    json_t *info = json_loadb(json.data, json.len, 0, NULL);

    assert(json_is_object(info));
    json_decref(info);
}

/* Checks and takes all output of the gate. */
static void check_output(void)
{
    struct bytes rest = buffer_bytes(&gate.out);

    assert(!gate.out.has_failed);
    while (rest.len > 0) {
        const char *end = memchr(rest.data, '\n', rest.len);
        struct bytes line;

        assert(end != NULL && end > rest.data && end[-1] == '\r');
        line = bytes_of(rest.data, (size_t)(end - 1 - rest.data));
        rest = bytes_after(rest, (size_t)(end + 1 - rest.data));
        if (bytes_skip(&line, "INFO "))
            check_info(line);
        else
            assert(bytes_equal_str(line, "PONG") || bytes_skip(&line, "-ERR '"));
    }
    buffer_take(&gate.out, gate.out.len);
}

static void send_input(struct bytes text, size_t piece)
{
    size_t taken = 0;

    for (size_t end = 0; end < text.len && !gate.is_closing;) {
        size_t held;
        char *block;

        end = piece < text.len - end ? end + piece : text.len;
        held = end - taken;
        assert(held <= 2 * GATE_GREETING_MAX + piece);
        block = malloc(held);
        assert(block != NULL);
        memcpy(block, text.data + taken, held);
        taken += gate_input(&gate, bytes_of(block, held));
        free(block);
        assert(taken <= end);
        check_output();
    }
}

/* The number of clients counted at all nodes. */
static uint32_t count_clients(void)
{
    uint32_t count = 0;

    for (const struct member *m = fixture.registry.members; m != NULL; m = m->next)
        count += m->sent_clients;
    return count;
}

/* Prepares the same three nodes for every run. <open> of them are available. */
static void prepare_nodes(unsigned open)
{
    static const char *const ids[] = {"a", "b", "c"};
    unsigned at = 0;

    if (fixture.registry.members == NULL) {
        log_open(&(struct log_options){.level = LOG_ERROR});
        fixture_open();
        for (size_t i = 0; i < 3; i++)
            server_registers(ids[i]);
    }
    random_init(&fixture.registry.random, 42);
    for (struct member *m = fixture.registry.members; m != NULL; m = m->next) {
        m->is_drained = at++ >= open;
        m->sent_clients = 0;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const size_t pieces[] = {SIZE_MAX, 1, 7, 512};
    unsigned open;
    bool is_open;

    if (size < 1 || size > INPUT_MAX)
        return 0;
    open = data[0] & 3;
    prepare_nodes(open);
    is_open = gate_open(&gate, &fixture.registry, "192.0.2.1", &(struct gate_port){.number = 4222});
    assert(is_open);
    check_output();
    send_input(bytes_of((const char *)data + 1, size - 1), pieces[data[0] >> 2 & 3]);
    fixture.registry.now_ns += GATE_WAIT_NS;
    gate_expire(&gate);
    fixture.registry.now_ns -= GATE_WAIT_NS;
    check_output();
    assert(gate.is_closing);
    assert(count_clients() == (open > 0 ? 1 : 0));
    gate_fini(&gate);
    assert(count_clients() == (open > 0 && gate.is_connected ? 1 : 0));
    return 0;
}
