/* fuzz_redis: two Redis clients and a NATS client that send anything to one node (other_protocol.h).
 *
 * The steps a and b send an array of words; '^' in a word stands for 100 bytes. A Redis client must receive only whole
 * values of RESP. */
#include "node/protocols/redis/resp.h"
#include "tests/fuzz/other_protocol.h"

static void check_output(struct bytes text)
{
    int64_t missing = 0; /* elements of arrays, maps and pushes */

    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');
        int64_t number = 0;
        char type;

        assert(line.len >= 2 && memchr(line.data, '\r', line.len) == line.data + line.len - 1);
        type = line.data[0];
        assert(memchr("+-_:$*%>", type, 8) != NULL && (type != '>' || missing == 0));
        if (strchr("+-_", type) == NULL) {
            bool is_number = resp_to_integer(bytes_of(line.data + 1, line.len - 2), &number);

            assert(is_number && number >= (type == '$' ? -1 : 0));
        }
        missing -= missing > 0;
        if (strchr("*%>", type) != NULL)
            missing += type == '%' ? 2 * number : number;
        if (type == '$' && number >= 0) {
            assert(text.len >= (size_t)number + 2 && memcmp(text.data + number, "\r\n", 2) == 0);
            text = bytes_after(text, (size_t)number + 2);
        }
    }
    assert(missing == 0);
}

static void say_encoded(struct client *c, struct bytes words)
{
    struct buffer command;
    struct buffer word;
    size_t count = 0;

    for (struct bytes rest = words; rest.len > 0; count++)
        bytes_take_until(&rest, ' ');
    buffer_init(&command, SIZE_MAX / 4);
    buffer_init(&word, 5000);
    resp_put_array(&command, count);
    while (words.len > 0) {
        struct bytes text = bytes_take_until(&words, ' ');

        word.len = 0;
        for (size_t i = 0; i < text.len; i++) {
            for (int n = text.data[i] == '^' && command.len < 5000 ? 100 : 1; n > 0; n--)
                buffer_put(&word, bytes_of(text.data + i, 1));
        }
        resp_put_string(&command, word.len > 0 ? buffer_bytes(&word) : bytes_of("", 0));
    }
    say_bytes(c, buffer_bytes(&command));
    buffer_fini(&command);
    buffer_fini(&word);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    return play_other_protocol(PORT_REDIS, data, size);
}
