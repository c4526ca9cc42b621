/* fuzz_text_file: any bytes as a text file, as its lines, and as a file with secrets.
 *
 * The reader must return the whole text without a byte order mark, or a reason. The lines must add up to the text. */
#include "lib/base/secret.h"
#include "lib/base/text_file.h"

#include <assert.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

constexpr size_t FILE_BYTES_MAX = 1024;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_file(struct bytes content)
{
    int fd = memfd_create("text", 0);
    bool is_written = write(fd, content.data, content.len) == (ssize_t)content.len;
    bool is_text =
        content.len <= FILE_BYTES_MAX && memchr(content.data, '\0', content.len) == nullptr;
    TEXT_FILE_AUTO char *text = nullptr;
    const char *reason = nullptr;
    char path[32];

    assert(is_written);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    text = text_file_read(path, FILE_BYTES_MAX, TEXT_FILE_REGULAR, &reason);
    close(fd);
    bytes_skip(&content, TEXT_FILE_BOM);
    assert(is_text ? text != nullptr && bytes_equal_str(content, text)
                   : text == nullptr && reason != nullptr);
}

static void check_lines(struct bytes rest)
{
    while (rest.len > 0) {
        struct bytes before = rest;
        struct bytes line = text_take_line(&rest);
        struct bytes end = bytes_of(before.data + line.len, before.len - rest.len - line.len);

        assert(line.data == before.data && memchr(line.data, '\n', line.len) == nullptr);
        bytes_skip(&end, "\r");
        assert(bytes_equal_str(end, "\n") || end.len + rest.len == 0);
    }
}

static void check_secrets(struct bytes rest)
{
    struct bytes secret;

    while (rest.len > 0) {
        if (secret_take(&rest, &secret) != nullptr)
            continue;
        assert(secret.len > 0 ? secret.data[0] != '#' : rest.len == 0);
        assert(bytes_trim(secret).len == secret.len);
        assert(memchr(secret.data, '\n', secret.len) == nullptr);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes content = bytes_of((const char *)data, size);

    check_file(content);
    check_lines(content);
    check_secrets(content);
    return 0;
}
