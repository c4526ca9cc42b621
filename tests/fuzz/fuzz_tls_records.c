/* fuzz_tls_records: what a peer can send after a TLS handshake.
 *
 * The first byte chooses the version, the cipher and the side. Then come records: a byte that says whether the record
 * is encrypted as it should be, damaged, or sent as it is; its content type, its length and its content. */
#include "lib/net/tls/records.h"

#include <assert.h>
#include <stdlib.h>

#define DAMAGED 1
#define RAW 2

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct bytes take(struct bytes *in, size_t len)
{
    struct bytes taken = bytes_of(in->data, len < in->len ? len : in->len);

    *in = bytes_after(*in, taken.len);
    return taken;
}

static uint8_t take_byte(struct bytes *in)
{
    struct bytes taken = take(in, 1);

    return taken.len == 1 ? (uint8_t)taken.data[0] : 0;
}

/* Uses heap blocks of exactly the right lengths, so that sanitizers see overruns. */
static void receive(struct tls_records *records, struct bytes in, struct bytes data)
{
    size_t len = tls_records_next(records, in);
    unsigned char *out;
    char *record;
    size_t n;

    if (len == 0 || len > in.len)
        return;
    record = malloc(len);
    out = malloc(len);
    assert(record != NULL && out != NULL);
    memcpy(record, in.data, len);
    n = tls_records_open(records, bytes_of(record, len), out);
    assert(n == 0 || (n == data.len && memcmp(out, data.data, n) == 0));
    assert(n == 0 || records->refusal == 0);
    free(record);
    free(out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const unsigned char secret[TLS_BLOCK_BYTES_MAX] = "any bytes";
    static unsigned char sealed[TLS_RECORD_BYTES_MAX + TLS_RECORD_EXTRA_BYTES];
    struct bytes in = bytes_of((const char *)data, size);
    uint8_t choice = take_byte(&in);
    struct tls_records records = {.cipher = (enum tls_cipher)(choice / 4 % TLS_CIPHER_COUNT),
                                  .is_server = (choice & 1) != 0,
                                  .is_1_3 = (choice & 2) != 0};
    struct tls_records peer = records;

    assert(tls_seal_init());
    if (records.is_1_3)
        assert(tls_records_use_secrets(&records, secret, secret));
    else
        tls_records_use_block(&records, secret);
    while (in.len > 0 && records.refusal == 0 && records.peer_alert == 0 && !records.has_ended) {
        uint8_t how = take_byte(&in);
        uint8_t type = take_byte(&in); /* TLS 1.3 reads a 0 as padding */
        struct bytes text = take(&in, take_byte(&in));
        struct iovec piece = {(char *)text.data, text.len};
        size_t len;

        peer.out = records.in; /* also after a new key */
        type += type == 0;     /* TLS 1.3 reads a 0 as padding */
        len = tls_records_seal(&peer, type, &piece, 1, sealed);
        assert(len > 0);
        if ((how & DAMAGED) != 0)
            sealed[how / 4 % len] ^= type | 1;
        if ((how & RAW) != 0)
            receive(&records, text, bytes_of(NULL, 0));
        else
            receive(&records, bytes_of((char *)sealed, len), text);
    }
    if (tls_records_need_key(&records))
        assert(tls_records_change_key(&records, sealed) > 0);
    tls_records_fini(&records);
    return 0;
}
