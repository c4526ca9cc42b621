/* DNS: queries and their answers, as bytes. */
#include "lookupd/discovery/dns/dns.h"
#include "tests/unit/lookupd/discovery/services.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define TC 0x02 /* in the third byte */
#define AA 0x04

static struct dns dns;
static struct server *east;
static struct server *west;

static struct {
    const char *ip;
    enum dns_transport transport;
    size_t edns_bytes; /* 0: no EDNS */
    char query[600];
    size_t query_len;
    char answer[NS_MAXMSG];
    size_t len;
    ns_msg message;
} last;

static void open_dns(void)
{
    const char *why;

    fixture_open();
    cr_assert(zones_add(&fixture.options.zones, bytes_of_str("10.9.0.0/16"), "West", &why));
    dns_init(&dns, &fixture.registry,
             &(struct dns_options){.domain = "natter", .accounts = "SHOP $G", .ttl_s = 30});
    last.ip = "192.168.2.1";
    east = server_registers_with("a", "shop", ",\"zone\":\"east\"");
    west = server_registers_with("b", "shop", ",\"zone\":\"West\"");
    services_answer();
    pass(4); /* a new daemon denies no name */
}

static void close_dns(void)
{
    zones_fini(&fixture.options.zones);
    fixture_close();
}

TestSuite(dns, .init = open_dns, .fini = close_dns);

static void write_query(const char *name, ns_type type)
{
    struct buffer out = buffer_over(last.query, sizeof last.query);

    buffer_put(&out, bytes_of("\x12\x34\1\0\0\1\0\0\0\0", 10));
    dns_put_16(&out, last.edns_bytes != 0);
    dns_put_name(&out, bytes_of_str(name));
    dns_put_16(&out, type);
    dns_put_16(&out, ns_c_in);
    if (last.edns_bytes != 0) {
        buffer_put(&out, bytes_of("\0\0\x29", 3));
        dns_put_16(&out, last.edns_bytes);
        buffer_put(&out, bytes_of("\0\0\0\0\0\0", 6));
    }
    last.query_len = out.len;
}

/* Returns the code of the answer, or -1 if there is none. */
static int send_query(void)
{
    last.len = dns_answer(&dns, bytes_of(last.query, last.query_len), last.ip, last.transport,
                          last.answer);
    if (last.len == 0)
        return -1;
    cr_assert_eq(ns_initparse((unsigned char *)last.answer, (int)last.len, &last.message), 0);
    cr_assert_eq(ns_msg_id(last.message), 0x1234);
    return last.answer[3] & 0xf;
}

static int code_of(const char *name, ns_type type)
{
    write_query(name, type);
    return send_query();
}

static int count(ns_sect section)
{
    return ns_msg_count(last.message, section);
}

static ns_rr record(ns_sect section, int i)
{
    ns_rr rr;

    cr_assert_eq(ns_parserr(&last.message, section, i, &rr), 0);
    return rr;
}

static const char *data_of(ns_sect section, int i)
{
    ns_rr rr = record(section, i);
    const unsigned char *data = rr.rdata;
    char text[NS_MAXDNAME];

    if (rr.type == ns_t_a || rr.type == ns_t_aaaa)
        return text_of("%s", inet_ntop(rr.type == ns_t_a ? AF_INET : AF_INET6, data, text, 64));
    cr_assert_gt(ns_name_uncompress(ns_msg_base(last.message), ns_msg_end(last.message),
                                    data + (rr.type == ns_t_srv ? 6 : 0), text, sizeof text),
                 0);
    if (rr.type == ns_t_srv)
        return text_of("%d/%s:%d", data[1], text, data[4] << 8 | data[5]);
    return text_of("%s", text);
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* The records of the answer, sorted; or "NODATA", "NXDOMAIN", "SERVFAIL" or "REFUSED". */
static const char *answer_to(const char *name, ns_type type)
{
    static const char *const codes[16] = {[ns_r_noerror] = "NODATA",
                                          [ns_r_nxdomain] = "NXDOMAIN",
                                          [ns_r_servfail] = "SERVFAIL",
                                          [ns_r_refused] = "REFUSED"};
    int code = code_of(name, type);
    bool is_ours = code == ns_r_noerror || code == ns_r_nxdomain;
    char texts[8][80];
    const char *all = "";

    cr_assert(code >= 0 && codes[code] != NULL && count(ns_s_an) <= 8, "%s", name);
    cr_assert_eq((last.answer[2] & AA) != 0, is_ours, "%s", name);
    cr_assert_eq(count(ns_s_ns), is_ours && count(ns_s_an) == 0, "%s", name);
    if (count(ns_s_an) == 0)
        return codes[code];
    for (int i = 0; i < count(ns_s_an); i++)
        snprintf(texts[i], sizeof texts[i], "%s", data_of(ns_s_an, i));
    qsort(texts, (size_t)count(ns_s_an), sizeof texts[0], compare_texts);
    for (int i = 0; i < count(ns_s_an); i++)
        all = text_of("%s%s%s", all, i == 0 ? "" : " ", texts[i]);
    return all;
}

static void expect(const char *name, ns_type type, const char *wanted)
{
    const char *got = answer_to(name, type);

    cr_expect_str_eq(got, wanted, "%s, type %d: %s", name, type, got);
}

static void runs_many(unsigned instances)
{
    for (unsigned i = 0; i < instances; i++)
        service_starts(east, "$G", "many", text_of("10.1.%u.%u", i / 256, i % 256), 80, "");
    services_answer();
}

Test(dns, service_has_each_address_once_and_each_port)
{
    service_starts(east, "$G", "web", "10.1.0.1", 80, "");
    service_starts(east, "$G", "web", "10.1.0.1", 80, "");
    service_starts(east, "$G", "web", "10.1.0.1", 81, "");
    service_starts(west, "$G", "web", "fd00::2", 0, "");
    services_answer();
    expect("web.service.natter", ns_t_a, "10.1.0.1");
    cr_expect_eq(record(ns_s_an, 0).ttl, 30);
    expect("web.service.natter", ns_t_aaaa, "fd00::2");
    expect("web.service.natter", ns_t_txt, "NODATA");
    expect("web.service.natter", ns_t_srv, "1/0a010001.addr.natter:80 1/0a010001.addr.natter:81");
    cr_assert_eq(count(ns_s_ar), 1);
    cr_expect_str_eq(text_of("%s", record(ns_s_ar, 0).name), "0a010001.addr.natter");
    cr_expect_str_eq(data_of(ns_s_ar, 0), "10.1.0.1");
}

Test(dns, targets_of_srv_records_resolve)
{
    expect("0A0100fF.addr.natter", ns_t_a, "10.1.0.255");
    expect("0a010001.addr.natter", ns_t_aaaa, "NODATA");
    expect("fd000000000000000000000000000002.addr.natter", ns_t_aaaa, "fd00::2");
    expect("0a01000g.addr.natter", ns_t_a, "NXDOMAIN");
    expect("0a0100.addr.natter", ns_t_a, "NXDOMAIN");
    expect("x.0a010001.addr.natter", ns_t_a, "NXDOMAIN");
}

Test(dns, names_select_tags_zones_and_accounts_in_any_case)
{
    service_starts(east, "$G", "Db", "10.1.0.1", 80, "Primary,ssd");
    service_starts(west, "$G", "Db", "10.1.0.2", 80, "ssd");
    service_starts(west, "SHOP", "Db", "10.1.0.3", 80, "ssd");
    services_answer();
    expect("primary.db.service.natter", ns_t_a, "10.1.0.1");
    expect("_db._primary.service.natter", ns_t_a, "10.1.0.1");
    expect("_db._TCP.service.natter", ns_t_a, "10.1.0.1 10.1.0.2");
    expect("db.service.west.zone.natter", ns_t_a, "10.1.0.2");
    expect("db.service.$g.account.natter", ns_t_a, "10.1.0.1 10.1.0.2");
    expect("primary.db.service.west.zone.natter", ns_t_a, "NODATA");
    expect("sSd.dB.SERVICE.wEst.Zone.shop.ACCOUNT.naTTer", ns_t_a, "10.1.0.3");
    cr_expect_arr_eq(last.answer + NS_HFIXEDSZ, last.query + NS_HFIXEDSZ,
                     last.query_len - NS_HFIXEDSZ);
}

Test(dns, accounts_that_are_not_named_stay_hidden)
{
    service_starts(east, "BANK", "db", "10.1.0.1", 80, "");
    service_starts(east, "$G", "web", "10.1.0.2", 80, "");
    services_answer();
    expect("db.service.natter", ns_t_a, "NXDOMAIN");
    expect("db.service.bank.account.natter", ns_t_a, "NXDOMAIN");
    expect("bank.account.natter", ns_t_a, "NXDOMAIN");
    expect("_._tcp.service.natter", ns_t_a, "NXDOMAIN");
    dns_set_options(&dns, &(struct dns_options){.domain = "a.example", .accounts = "BANK"});
    expect("db.service.bank.account.a.example", ns_t_a, "10.1.0.1");
    expect("web.service.a.example", ns_t_a, "NXDOMAIN");
    expect("db.service.a.example", ns_t_a, "NXDOMAIN");
}

Test(dns, names_with_names_below_them_exist)
{
    static const char *const names[] = {"natter",
                                        "service.natter",
                                        "_tcp.service.natter",
                                        "addr.natter",
                                        "zone.natter",
                                        "east.zone.natter",
                                        "account.natter",
                                        "shop.account.natter",
                                        "zone.shop.account.natter",
                                        "service.east.zone.shop.account.natter"};

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        expect(names[i], ns_t_a, "NODATA");
    expect("other.natter", ns_t_a, "NXDOMAIN");
    expect("a.b.c.service.natter", ns_t_a, "NXDOMAIN");
    expect("a.b.c.d.e.f.g.h.i.natter", ns_t_a, "NXDOMAIN");
    cr_expect_eq(record(ns_s_ns, 0).type, ns_t_soa);
    cr_expect_eq(record(ns_s_ns, 0).ttl, DNS_NEGATIVE_TTL_MAX_S);
    expect("natter", ns_t_soa, "natter");
    expect("natter", ns_t_ns, "natter");
}

Test(dns, host_name_is_a_target_and_an_alias_if_no_instance_has_an_ip)
{
    service_starts(east, "$G", "db", "db.example.", 5432, "");
    service_starts(east, "$G", "db", "db.example", 5432, "named");
    services_answer();
    expect("named.db.service.natter", ns_t_srv, "1/db.example:5432");
    cr_expect_eq(count(ns_s_ar), 0);
    expect("db.service.natter", ns_t_aaaa, "db.example");
    cr_expect_eq(record(ns_s_an, 0).type, ns_t_cname);
    service_starts(east, "$G", "db", "10.1.0.1", 5432, "");
    services_answer();
    expect("db.service.natter", ns_t_a, "10.1.0.1");
    expect("db.service.natter", ns_t_aaaa, "NODATA");
}

Test(dns, silent_instances_are_left_out)
{
    service_starts(east, "$G", "web", "10.1.0.1", 80, "");
    services_answer();
    expect("_web._tcp.service.natter", ns_t_aaaa, "NODATA");
    expect("_web._primary.service.natter", ns_t_srv, "NXDOMAIN");
    pass(30);
    expect("web.service.natter", ns_t_a, "NODATA");
    expect("web.service.natter", ns_t_srv, "NODATA");
    expect("_web._tcp.service.natter", ns_t_srv, "NXDOMAIN");
}

Test(dns, daemon_in_doubt_denies_no_service_and_stays_healthy_for_coredns)
{
    service_starts(east, "$G", "web", "10.1.0.1", 80, "");
    services_answer();
    server_leaves(east);
    pass(30);
    cr_expect_eq(code_of("web.service.natter", ns_t_a), -1);
    cr_expect_eq(code_of("new.service.natter", ns_t_a), -1);
    cr_expect_eq(code_of("", ns_t_ns), ns_r_refused);
    last.transport = DNS_TCP;
    cr_expect_eq(code_of("web.service.natter", ns_t_a), -1);
    cr_expect_eq(code_of("_web._tcp.service.natter", ns_t_srv), -1);
}

Test(dns, daemon_denies_no_unknown_name_for_four_seconds_after_a_stall)
{
    sleep_through(2);
    cr_expect_eq(code_of("web.service.natter", ns_t_a), -1);
    cr_expect_eq(code_of("", ns_t_ns), ns_r_refused, "the health check of CoreDNS");
    service_starts(east, "$G", "web", "10.1.0.1", 80, "");
    cr_expect_eq(code_of("web.service.natter", ns_t_a), -1, "it has not answered yet");
    services_answer();
    expect("web.service.natter", ns_t_a, "10.1.0.1");
    pass(4);
    expect("db.service.natter", ns_t_a, "NXDOMAIN");
}

Test(dns, daemon_without_nodes_does_not_know)
{
    expect("web.service.natter", ns_t_a, "NXDOMAIN");
    server_leaves(east);
    server_leaves(west);
    pass(60);
    cr_expect_eq(code_of("web.service.natter", ns_t_a), -1);
    cr_expect_eq(code_of("", ns_t_ns), -1, "the health check of CoreDNS");
    last.transport = DNS_TCP;
    cr_expect_eq(code_of("web.service.natter", ns_t_a), -1);
    cr_expect_eq(code_of("nodes.natter", ns_t_a), -1);
    cr_expect_eq(fixture.registry.counts.dns_failed, 3);
}

Test(dns, daemon_that_misses_a_node_leaves_the_answer_to_another_daemon)
{
    const char *json = "{\"server\":{\"id\":\"c\"},\"statsz\":{\"routes\":[{\"name\":\"name-a\"},"
                       "{\"name\":\"name-b\"},{\"name\":\"name-d\"}]}}";
    struct server *c = server_registers_with("c", "shop", ",\"version\":\"2.11.0-natter.0.1.0\"");

    service_starts(east, "$G", "web", "10.1.0.1", 80, "");
    services_answer();
    cr_expect_eq(code_of("", ns_t_ns), ns_r_refused);
    says(c, "RMSG $SYS $SYS.SERVER.c.STATSZ %zu\r\n%s\r\n", strlen(json), json);
    pass(1);
    cr_expect_eq(code_of("db.service.natter", ns_t_a), -1);
    cr_expect_eq(fixture.registry.counts.dns_failed, 1);
    cr_expect_eq(code_of("", ns_t_ns), -1, "the health check of CoreDNS");
    cr_expect_eq(code_of("web.service.natter", ns_t_a), ns_r_noerror);
    cr_expect_eq(code_of("primary.web.service.natter", ns_t_a), -1);
    last.transport = DNS_TCP;
    cr_expect_eq(code_of("db.service.natter", ns_t_a), -1);
    says(east, "RS- $G $SRV.PING.web.0\r\n"); /* load balancers must learn that */
    expect("_web._tcp.service.natter", ns_t_srv, "NXDOMAIN");
    pass(10);
    cr_expect_eq(code_of("web.service.natter", ns_t_a), -1);
    cr_expect_eq(code_of("_web._tcp.service.natter", ns_t_srv), -1);
}

Test(dns, order_is_random_with_near_instances_first)
{
    bool has_seen[2][3] = {{false}};

    for (unsigned i = 0; i < 3; i++) {
        service_starts(east, "$G", "web", text_of("10.1.0.%u", i), 80, "");
        service_starts(west, "$G", "web", text_of("10.2.0.%u", i), 80, "");
    }
    services_answer();
    last.ip = "10.9.0.1";
    for (int round = 0; round < 100; round++) {
        code_of("web.service.natter", ns_t_a);
        cr_assert_eq(count(ns_s_an), 6);
        for (int i = 0; i < 6; i++)
            cr_assert_eq(record(ns_s_an, i).rdata[1], i < 3 ? 2 : 1);
        has_seen[0][record(ns_s_an, 0).rdata[3]] = true;
        has_seen[1][record(ns_s_an, 3).rdata[3]] = true;
    }
    cr_expect_null(memchr(has_seen, false, sizeof has_seen));
    code_of("web.service.natter", ns_t_srv);
    cr_expect(data_of(ns_s_an, 2)[0] == '1' && data_of(ns_s_an, 3)[0] == '2');
}

Test(dns, zone_follows_the_address_of_an_instance_rather_than_its_node)
{
    service_starts(east, "$G", "web", "10.9.0.1", 80, "");
    service_starts(east, "$G", "web", "10.1.0.1", 80, "");
    services_answer();
    expect("web.service.west.zone.natter", ns_t_a, "10.9.0.1");
    expect("web.service.east.zone.natter", ns_t_a, "10.1.0.1");
}

Test(dns, nodes_are_those_that_accept_clients)
{
    expect("nodes.natter", ns_t_a, "10.0.0.1 10.0.0.2");
    expect("nodes.west.zone.natter", ns_t_srv, "1/0a000002.addr.natter:4222");
    expect("nodes.north.zone.natter", ns_t_a, "NODATA");
    registry_drain(&fixture.registry, member_of(east));
    expect("nodes.natter", ns_t_a, "10.0.0.2");
    cr_expect_eq(member_of(west)->sent_clients, 0);
}

Test(dns, node_has_only_the_address_from_which_it_has_registered)
{
    struct server *c = server_registers_with("c", "shop",
                                             ",\"zone\":\"north\",\"connect_urls\":[\"172.17.0.1:"
                                             "4222\",\"10.0.0.3:4222\",\"127.0.0.1:4222\"]");
    static const char *const others[] = {"127.0.0.1", "192.0.2.1"};

    expect("nodes.north.zone.natter", ns_t_a, "10.0.0.3");
    for (size_t i = 0; i < 2; i++) {
        snprintf(c->session->ip, sizeof c->session->ip, "%s", others[i]);
        expect("nodes.north.zone.natter", ns_t_a, "10.0.0.3 127.0.0.1");
    }
}

Test(dns, node_that_has_registered_over_ipv6_keeps_its_a_record)
{
    struct server *c = server_registers_with("c", "shop",
                                             ",\"zone\":\"north\",\"connect_urls\":"
                                             "[\"172.17.0.1:1\",\"10.0.0.3:1\",\"[fd00::3]:1\"]");

    snprintf(c->session->ip, sizeof c->session->ip, "fd00::3");
    expect("nodes.north.zone.natter", ns_t_a, "10.0.0.3");
    expect("nodes.north.zone.natter", ns_t_aaaa, "fd00::3");
}

Test(dns, node_that_advertises_a_host_name_has_an_address_record)
{
    server_registers_with("c", "shop", ",\"zone\":\"north\",\"connect_urls\":[\"c.example:4222\"]");
    expect("nodes.north.zone.natter", ns_t_a, "10.0.0.3");
    expect("nodes.north.zone.natter", ns_t_srv, "1/c.example:4222");
}

Test(dns, udp_answer_is_truncated_only_if_its_own_records_do_not_fit)
{
    static const size_t sizes[][2] = {{0, 512}, {100, 512}, {600, 600}, {4096, 4096}};

    runs_many(10);
    code_of("many.service.natter", ns_t_srv);
    cr_expect(count(ns_s_an) == 10 && count(ns_s_ar) < 10 && (last.answer[2] & TC) == 0);
    runs_many(DNS_INSTANCES_MAX + 20);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        last.edns_bytes = sizes[i][0];
        code_of("many.service.natter", ns_t_a);
        cr_expect(last.len <= sizes[i][1] && last.len + 16 > sizes[i][1], "%zu", last.len);
        cr_expect(last.answer[2] & TC);
        cr_expect_eq(count(ns_s_ar), last.edns_bytes != 0);
    }
    last.transport = DNS_TCP;
    code_of("many.service.natter", ns_t_srv);
    cr_expect(count(ns_s_an) >= DNS_INSTANCES_MAX - 10 && (last.answer[2] & TC) == 0);
}

Test(dns, public_address_gets_512_bytes_over_udp_and_everything_over_tcp)
{
    static const char *const ips[] = {"192.0.2.1", "172.32.0.1", "100.128.0.1", "2001:db8::1"};

    runs_many(100);
    last.edns_bytes = UINT16_MAX;
    for (size_t i = 0; i < sizeof ips / sizeof ips[0]; i++) {
        last.ip = ips[i];
        last.transport = DNS_UDP;
        code_of("many.service.natter", ns_t_srv);
        cr_expect(last.len <= 512 && count(ns_s_an) > 0 && (last.answer[2] & TC) != 0, "%s",
                  ips[i]);
        last.transport = DNS_TCP;
        code_of("many.service.natter", ns_t_srv);
        cr_expect_eq(count(ns_s_an), 100);
    }
}

Test(dns, private_networks_get_large_udp_answers)
{
    static const char *const ips[] = {"10.1.2.3",  "172.31.0.1", "100.64.0.1", "240.1.0.1",
                                      "127.0.0.1", "::1",        "fd00::1",    "fe80::1%eth0"};

    runs_many(100);
    last.edns_bytes = 8192;
    for (size_t i = 0; i < sizeof ips / sizeof ips[0]; i++) {
        last.ip = ips[i];
        code_of("many.service.natter", ns_t_srv);
        cr_expect_eq(count(ns_s_an), 100, "%s", ips[i]);
    }
}

Test(dns, every_udp_answer_is_as_large_as_the_query_allows)
{
    runs_many(DNS_INSTANCES_MAX);
    last.edns_bytes = UINT16_MAX;
    for (int i = 0; i < 200; i++) {
        code_of("many.service.natter", ns_t_srv);
        cr_assert(count(ns_s_an) == DNS_INSTANCES_MAX && (last.answer[2] & TC) == 0);
    }
    cr_expect_eq(code_of("many.service.natter", ns_t_any), ns_r_noerror);
    cr_expect(count(ns_s_an) == 1 && record(ns_s_an, 0).type == ns_t_hinfo);
}

Test(dns, other_domains_and_transfers_are_refused)
{
    expect("example.org", ns_t_a, "REFUSED");
    cr_expect_eq(last.len, last.query_len);
    cr_expect_eq(last.answer[3] & 0x80, 0, "no recursion is available");
    expect("", ns_t_ns, "REFUSED");
    expect("nodes.xnatter", ns_t_a, "REFUSED");
    expect("x\006natter", ns_t_a, "REFUSED");
    expect("natter", ns_t_axfr, "REFUSED");
    write_query("nodes.natter", ns_t_a);
    last.query[last.query_len - 1] = ns_c_chaos;
    cr_expect_eq(send_query(), ns_r_refused);
}

Test(dns, answers_and_garbage_get_no_answer)
{
    last.edns_bytes = 1232;
    write_query("nodes.natter", ns_t_a);
    while (last.query_len-- > 0)
        cr_assert_eq(send_query(), -1);
    write_query("nodes.natter", ns_t_a);
    last.query[2] = (char)0x80;
    cr_expect_eq(send_query(), -1);
    write_query("a", ns_t_a);
    memcpy(last.query + NS_HFIXEDSZ, "\xc0\x0c\0\1\0\1", 6); /* a name that points to itself */
    last.query[11] = 0;
    last.query_len = NS_HFIXEDSZ + 6;
    cr_expect_eq(send_query(), -1);
}

Test(dns, unsupported_queries_get_their_error)
{
    write_query("natter", ns_t_soa);
    last.query[2] = ns_o_update << 3;
    cr_expect_eq(send_query(), ns_r_notimpl);
    write_query("natter", ns_t_soa);
    last.query[5] = 0;
    last.query_len = NS_HFIXEDSZ;
    cr_expect_eq(send_query(), ns_r_formerr);
    last.edns_bytes = 1232;
    write_query("natter", ns_t_soa);
    last.query[last.query_len - 5] = 1; /* the version of EDNS */
    cr_expect_eq(send_query(), 0);
    cr_expect(count(ns_s_an) == 0 && record(ns_s_ar, 0).ttl == (uint32_t)(ns_r_badvers >> 4) << 24);
}

static void account_is_named(const char *key, const char *name)
{
    says(east, "RS+ %s x\r\n", key);
    answers_daemon(
        east, strstr(hears(east), "ACCOUNTZ"),
        text_of("{\"data\":{\"account_detail\":{\"account_name\":\"%s\",\"name_tag\":\"%s\"}}}",
                key, name));
}

#define SHOP_KEY "ADYCF3KNYSLCMXWUZ56FZX3WAFSCSO4P7CUUZR33CN6RUAAN6SBKMRF6"
#define SERVED_KEY "ABCFEDTSO2XCO74YD3BVJV35GSHCHO24ETYPA3VJUDZZQSLWV3WBW7BH"
#define OTHER_KEY "AD2KVYQ3EQJYOVPNJWYX3O7NWQ5W4A4Y47N2S5FX77WT2RCUQEO6TXHS"

Test(dns, account_is_found_by_its_key_or_by_a_trusted_and_unique_name)
{
    dns.options.accounts = SHOP_KEY " " SERVED_KEY;
    account_is_named(SHOP_KEY, "Shop");
    account_is_named(OTHER_KEY, "shop");
    service_starts(east, SHOP_KEY, "db", "10.0.0.7", 5432, "");
    service_starts(east, OTHER_KEY, "db", "10.6.6.6", 5432, "");
    services_answer();
    expect("db.service.adycf3knyslcmxwuz56fzx3wafscso4p7cuuzr33cn6ruaan6sbkmrf6.account.natter",
           ns_t_a, "10.0.0.7");
    expect("db.service.shop.account.natter", ns_t_a, "NXDOMAIN");
    fixture.options.trusts_account_names = true;
    expect("db.service.shop.account.natter", ns_t_a, "10.0.0.7");
    expect("db.service." OTHER_KEY ".account.natter", ns_t_a, "NXDOMAIN");
    account_is_named(SERVED_KEY, "SHOP");
    expect("db.service.shop.account.natter", ns_t_a, "NXDOMAIN");
}
