/* fuzz_dns: any message to the DNS port of a lookup daemon.
 *
 * The input is one message, which arrives over UDP and over TCP. An answer must be a valid message of a permitted size,
 * must not show an account that is not served, and must not get an answer itself. */
#include "lib/base/log.h"
#include "lookupd/discovery/dns/dns.h"
#include "tests/unit/lookupd/discovery/services.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct dns dns;

static void prepare(void)
{
    struct server *server;

    log_open(&(struct log_options){.level = LOG_ERROR});
    fixture_open();
    server = server_registers_with("a", "shop", ",\"zone\":\"east\"");
    for (unsigned i = 0; i < 40; i++)
        service_starts(server, "$G", "web", text_of("10.1.0.%u", i), 80, i < 3 ? "new" : "");
    service_starts(server, "$G", "web", "fd00::1", 80, "new");
    service_starts(server, "SHOP", "db", "db.example", 5432, "");
    service_starts(server, "BANK", "db", "secret.example", 5432, "");
    services_answer();
    dns_init(&dns, &fixture.registry,
             &(struct dns_options){.domain = "natter", .accounts = "$G SHOP", .ttl_s = 1});
}

static void check_answer(struct bytes in, enum dns_transport transport, char *out)
{
    static char second[DNS_UDP_MAX];
    size_t len = dns_answer(&dns, in, "192.0.2.1", transport, out);
    ns_msg message;
    ns_rr record;

    if (len == 0)
        return;
    assert(ns_initparse((const unsigned char *)out, (int)len, &message) == 0);
    for (ns_sect section = ns_s_qd; section < ns_s_max; section++) {
        for (int i = 0; i < ns_msg_count(message, section); i++) {
            assert(ns_parserr(&message, section, i, &record) == 0);
            assert(record.rdlength == 0 || record.type == ns_t_aaaa ||
                   memmem(record.rdata, record.rdlength, "secret", 6) == NULL);
        }
    }
    assert(dns_answer(&dns, bytes_of(out, len), "192.0.2.1", DNS_UDP, second) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char udp[DNS_UDP_MAX];
    static char tcp[NS_MAXMSG];

    if (dns.registry == NULL)
        prepare();
    check_answer(bytes_of((const char *)data, size), DNS_UDP, udp);
    check_answer(bytes_of((const char *)data, size), DNS_TCP, tcp);
    return 0;
}
