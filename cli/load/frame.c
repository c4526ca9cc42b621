#include "cli/load/frame.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/load/fail.h"

#define HEAD_MAX (FRAME_SUBJECT_MAX + 64)

struct frame_block frame_block_fill(struct bytes head, size_t size, struct bytes tail)
{
    struct frame_block block = {
        .frame_len = head.len + size + tail.len,
        .payload_at = head.len,
        .payload_len = size,
    };
    size_t copies = FRAME_BLOCK_BYTES / block.frame_len;

    if (copies == 0)
        copies = 1;
    block.len = copies * block.frame_len;
    block.data = must_alloc(1, block.len);
    for (char *at = block.data; at < block.data + block.len; at += block.frame_len) {
        memcpy(at, head.data, head.len);
        memset(at + head.len, 'x', size);
        memcpy(at + head.len + size, tail.data, tail.len);
    }
    return block;
}

struct frame_block frame_block_publish(const char *subject, size_t size)
{
    char head[HEAD_MAX];

    snprintf(head, sizeof head, "PUB %s %zu\r\n", subject, size);
    return frame_block_fill(bytes_of_str(head), size, bytes_of_str("\r\n"));
}

struct frame_block frame_block_delivery(const char *subject, size_t size)
{
    char head[HEAD_MAX];

    snprintf(head, sizeof head, "MSG %s " FRAME_SID " %zu\r\n", subject, size);
    return frame_block_fill(bytes_of_str(head), size, bytes_of_str("\r\n"));
}

void frame_block_fini(struct frame_block *block)
{
    free(block->data);
    *block = (struct frame_block){0};
}

size_t frame_delivery_len(size_t subject_len, size_t size)
{
    char digits[32];
    int size_len = snprintf(digits, sizeof digits, "%zu", size);

    return strlen("MSG ") + subject_len + strlen(" " FRAME_SID " ") + (size_t)size_len + 2 + size +
           2;
}
