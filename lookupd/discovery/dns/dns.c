#include "lookupd/discovery/dns/dns.h"

#include "lib/base/ip_network.h"
#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lookupd/discovery/directory/host_names.h"
#include "lookupd/discovery/directory/instances.h"
#include "lookupd/discovery/dns/names.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/choice/client_url.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/server_session.h"

#include <assert.h>

#define SRV_TARGET_AT 6                      /* in its data, after priority, weight and port */
#define LOSS_TOLD_NS (10 * CLOCK_NS_PER_SEC) /* HAProxy needs four seconds to drop a server */
#define URLS_PER_NODE (DNS_INSTANCES_MAX / CHOICE_MAX)

/* An instance, or an address of a node. */
struct target {
    struct instance_address address;
    uint16_t port;
    uint16_t name_at; /* of the name in its SRV record */
    bool is_near;
};

/* One query and its answer. */
struct lookup {
    struct dns *dns;
    struct dns_reply reply;
    ns_type type;
    size_t domain_at;  /* in the question */
    const char *zone;  /* of the asker; "": unknown */
    struct bytes host; /* of one target that has a host name, for a query for addresses */
    uint32_t host_count;
    bool is_remote; /* the asker */
    bool has_ip;    /* some target has an IP address, of any family */
    uint32_t near_count;
    uint32_t count;
    struct target *targets; /* near ones first */
};

static struct bytes ip_of(const struct instance_address *address)
{
    return bytes_of((const char *)address->ip,
                    address->kind == INSTANCE_ADDRESS_IPV4 ? NS_INADDRSZ : NS_IN6ADDRSZ);
}

static ns_type type_of_ip(struct bytes ip)
{
    return ip.len == NS_INADDRSZ ? ns_t_a : ns_t_aaaa;
}

/* --- finding targets -------------------------------------------------------------------------- */

/* Keeps a target if it suits the type of the query. False if there is no room for another one. */
static bool add_target(struct lookup *lookup, const struct instance_address *address, uint16_t port,
                       const char *zone)
{
    bool is_near = lookup->zone[0] == '\0' || strcasecmp(lookup->zone, zone) == 0;

    if (address->kind == INSTANCE_ADDRESS_NONE)
        return true;
    lookup->has_ip |= address->kind != INSTANCE_ADDRESS_NAME;
    if (lookup->type != ns_t_srv && address->kind == INSTANCE_ADDRESS_NAME) {
        if ((is_near || lookup->host_count == 0) &&
            random_below(&lookup->dns->registry->random, ++lookup->host_count) == 0)
            lookup->host = address->text;
    } else if (lookup->type == ns_t_srv ? port != 0 : lookup->type == type_of_ip(ip_of(address))) {
        lookup->targets[lookup->count++] = (struct target){
            .address = *address, .port = lookup->type == ns_t_srv ? port : 0, .is_near = is_near};
        lookup->near_count += is_near;
    }
    return lookup->count < DNS_INSTANCES_MAX;
}

static bool add_instance(void *arg, const struct instance *instance)
{
    const struct lookup *lookup = arg;
    const struct host_name *name = instance->host_name;

    if (name != NULL && name->count > 0) {
        for (size_t i = 0; i < name->count && lookup->count < DNS_INSTANCES_MAX; i++) {
            struct instance_address address = instance_address_read(bytes_of_str(name->ips[i]));

            if (!lookup->is_remote || !server_info_is_loopback(name->ips[i]))
                add_target(arg, &address, instance->profile.port, instance->zone);
        }
        return lookup->count < DNS_INSTANCES_MAX;
    }
    return add_target(arg, &instance->address, instance->profile.port, instance->zone);
}

static bool until_recent_loss(void *arg, const struct service *service)
{
    const struct registry *registry = arg;

    return service->last_loss_ns == 0 || registry->now_ns >= service->last_loss_ns + LOSS_TOLD_NS;
}

/* A daemon that misses a node says "none" only until load balancers have dropped what it has seen fail or end. While it
 * distrusts silence, it leaves unknown names, and instances that have yet to answer, to other daemons. */
static bool may_miss_instances(struct registry *registry, struct directory_query query)
{
    const struct directory *directory = directory_of(registry);

    if (directory_instances(directory, &query, NULL, NULL))
        return false;
    query.wants_empty = true;
    query.statuses = DIRECTORY_STATUS(INSTANCE_NEW);
    if (directory->distrusts_silence && (!directory_has_service(directory, &query) ||
                                         directory_instances(directory, &query, NULL, NULL)))
        return true;
    return directory->is_partial &&
           !directory_services(directory, &query, until_recent_loss, registry);
}

static int find_instances(struct lookup *lookup, const struct dns_name *name)
{
    struct registry *registry = lookup->dns->registry;
    const struct directory *directory = directory_of(registry);
    struct directory_query query = {.account = name->account,
                                    .name = name->service,
                                    .tags = bytes_of_str(name->tag),
                                    .is_remote = lookup->is_remote,
                                    .zone = name->zone,
                                    .near = bytes_of_str(lookup->zone),
                                    .statuses = DIRECTORY_HEALTHY,
                                    .ignores_case = true,
                                    .rotation = (uint32_t)random_next(&registry->random)};

    if (!directory_can_answer(directory, &query) || may_miss_instances(registry, query))
        return ns_r_servfail;
    directory_instances(directory, &query, add_instance, lookup);
    /* After an empty answer for _NAME._TAG, HAProxy would keep its last server. */
    if (name->is_srv_form ? directory_instances(directory, &query, NULL, NULL)
                          : directory_has_service(directory, &query))
        return ns_r_noerror;
    /* "_tcp.service" has names below it. */
    return name->service.data[0] == '_' && name->tag[0] == '\0' ? ns_r_noerror : ns_r_nxdomain;
}

/* A node without client_advertise names all addresses of its machine, also that of Docker's bridge. Only the one from
 * which it has registered is known to work between machines. That one also replaces a host name, except in SRV records,
 * because forwarders such as CoreDNS do not follow a CNAME. A dual-stack node registers over either protocol, so one
 * that has used IPv6 still needs an A record. */
static void add_node(struct lookup *lookup, const struct member *member)
{
    const char *urls[CLIENT_URLS_LOOKED_AT];
    size_t count = client_url_gather(&member->info.connect_urls, urls, CLIENT_URLS_LOOKED_AT);
    const char *ip = member->session->ip;
    const char *ipv4_url = client_url_find_ipv4(&member->info.connect_urls);
    bool suits_query =
        !server_info_is_loopback(ip) && (lookup->type != ns_t_a || strchr(ip, ':') == NULL);
    uint16_t port;

    for (size_t i = 0; i < count && !server_info_is_loopback(ip); i++) {
        if (bytes_equal_str(client_url_split(urls[i], &port), ip)) {
            urls[0] = suits_query || ipv4_url == NULL ? urls[i] : ipv4_url;
            count = 1;
        }
    }
    for (size_t i = 0; i < count && i < URLS_PER_NODE; i++) {
        struct instance_address address = instance_address_read(client_url_split(urls[i], &port));

        if (address.kind == INSTANCE_ADDRESS_NAME && lookup->type != ns_t_srv && suits_query)
            address = instance_address_read(bytes_of_str(ip));
        if (count == 1 || ipv4_url == NULL || !client_url_is_bridge(urls[i]))
            (void)add_target(lookup, &address, port, member->zone);
    }
}

static bool is_in_zone(const struct member *member, struct bytes zone)
{
    return zone.len == 0 || bytes_equal_nocase(zone, member->zone);
}

/* Finds the nodes that accept new clients. Clients take any address of an answer, so nodes that are moving their excess
 * clients away are listed only if there is no other. */
static int find_nodes(struct lookup *lookup, struct bytes zone)
{
    struct registry *registry = lookup->dns->registry;
    struct choice_request wish = {.zone = bytes_of_str(lookup->zone), .count = CHOICE_MAX};
    struct member *best[CHOICE_MAX];
    bool has_receiver = false;
    size_t count;

    for (const struct member *m = registry->members; zone.len > 0 && m != NULL; m = m->next) {
        if (bytes_equal_nocase(zone, m->zone))
            wish.zone = bytes_of_str(m->zone);
    }
    count = choice_make(registry, &wish, false, best);
    for (size_t i = 0; i < count; i++)
        has_receiver |= is_in_zone(best[i], zone) && !best[i]->info.rebalancing;
    for (size_t i = 0; i < count; i++) {
        if (is_in_zone(best[i], zone) && !(has_receiver && best[i]->info.rebalancing))
            add_node(lookup, best[i]);
    }
    return count == 0 ? ns_r_servfail : ns_r_noerror;
}

/* --- writing records -------------------------------------------------------------------------- */

static size_t add_answer(struct lookup *lookup, ns_type type, struct bytes data)
{
    return dns_reply_add(&lookup->reply, ns_s_an, DNS_QUESTION_AT, type, data);
}

/* Whether one of the first <count> targets has the address of <target>, and its port if <needs_port>. */
static bool is_repeated(const struct lookup *lookup, uint32_t count, const struct target *target,
                        bool needs_port)
{
    for (const struct target *t = lookup->targets; t < lookup->targets + count; t++) {
        if ((needs_port && t->port != target->port) || t->address.kind != target->address.kind)
            continue;
        if (t->address.kind == INSTANCE_ADDRESS_NAME
                ? bytes_equal(t->address.text, target->address.text)
                : bytes_equal(ip_of(&t->address), ip_of(&target->address)))
            return true;
    }
    return false;
}

/* RFC 2782 forbids pointers in the target's name. */
static void add_srv(struct lookup *lookup, struct target *target)
{
    char memory[SRV_TARGET_AT + NS_MAXCDNAME];
    struct buffer data = buffer_over(memory, sizeof memory);

    dns_put_16(&data, target->is_near ? 1 : 2); /* priority */
    dns_put_16(&data, 1);                       /* weight */
    dns_put_16(&data, target->port);
    if (target->address.kind == INSTANCE_ADDRESS_NAME) {
        dns_put_name(&data, target->address.text);
    } else {
        dns_name_put_address(&data, ip_of(&target->address));
        buffer_put(&data, bytes_of(lookup->dns->domain, lookup->dns->domain_len));
    }
    target->name_at = (uint16_t)(add_answer(lookup, ns_t_srv, buffer_bytes(&data)) + SRV_TARGET_AT);
}

/* Writes the targets in random order, near ones first. Those that it has written move to the front. */
static void add_targets(struct lookup *lookup)
{
    struct dns_reply *reply = &lookup->reply;
    uint32_t written = 0;

    for (uint32_t i = 0; i < lookup->count && !reply->is_truncated; i++) {
        uint32_t end = i < lookup->near_count ? lookup->near_count : lookup->count;
        uint32_t pick = i + random_below(&lookup->dns->registry->random, end - i);
        struct target target = lookup->targets[pick];

        lookup->targets[pick] = lookup->targets[i];
        if (is_repeated(lookup, written, &target, true))
            continue;
        if (lookup->type == ns_t_srv)
            add_srv(lookup, &target);
        else
            add_answer(lookup, lookup->type, ip_of(&target.address));
        lookup->targets[written++] = target;
    }
    for (uint32_t i = 0; lookup->type == ns_t_srv && i < written && !reply->is_truncated; i++) {
        const struct target *target = &lookup->targets[i];
        struct bytes ip = ip_of(&target->address);

        if (target->address.kind != INSTANCE_ADDRESS_NAME && !is_repeated(lookup, i, target, false))
            dns_reply_add(reply, ns_s_ar, target->name_at, type_of_ip(ip), ip);
    }
}

/* For a host name that the daemon has not resolved, the asker may follow a CNAME. That must be the only record. */
static void add_alias(struct lookup *lookup)
{
    char memory[NS_MAXCDNAME];
    struct buffer data = buffer_over(memory, sizeof memory);

    dns_put_name(&data, lookup->host);
    add_answer(lookup, ns_t_cname, buffer_bytes(&data));
}

/* Writes the SOA or NS record. As in RFC 6303, the domain is the name of its own server. */
static void add_domain_record(struct lookup *lookup, ns_sect section, ns_type type)
{
    static const uint32_t serial_refresh_retry_expire[] = {1, 3600, 600, 86400};
    char memory[64];
    struct buffer data = buffer_over(memory, sizeof memory);

    if (lookup->reply.ttl_s > DNS_NEGATIVE_TTL_MAX_S)
        lookup->reply.ttl_s = DNS_NEGATIVE_TTL_MAX_S;
    dns_put_pointer(&data, lookup->domain_at);
    if (type == ns_t_soa) {
        buffer_put_str(&data, "\012hostmaster");
        dns_put_pointer(&data, lookup->domain_at);
        for (size_t i = 0; i < 4; i++)
            dns_put_32(&data, serial_refresh_retry_expire[i]);
        dns_put_32(&data, lookup->reply.ttl_s);
    }
    dns_reply_add(&lookup->reply, section, lookup->domain_at, type, buffer_bytes(&data));
}

static void add_records(struct lookup *lookup, const struct dns_name *name)
{
    static const char rfc_8482[] = "\007RFC8482"; /* the answer to ANY; its NUL is an empty text */
    ns_type type = lookup->type;
    struct bytes ip = bytes_of(name->ip, name->ip_len);

    if (name->kind != DNS_NAME_BRANCH && type == ns_t_any)
        add_answer(lookup, ns_t_hinfo, bytes_of(rfc_8482, sizeof rfc_8482));
    else if (name->kind == DNS_NAME_DOMAIN && (type == ns_t_soa || type == ns_t_ns))
        add_domain_record(lookup, ns_s_an, type);
    else if (name->kind == DNS_NAME_ADDRESS && type == type_of_ip(ip))
        add_answer(lookup, type, ip);
    else if (lookup->count > 0)
        add_targets(lookup);
    else if (lookup->host_count > 0 && !lookup->has_ip && (type == ns_t_a || type == ns_t_aaaa))
        add_alias(lookup);
}

/* --- answering -------------------------------------------------------------------------------- */

/* Returns how many bytes of the name stand before the domain, or -1 if the name is in another domain. */
static int find_domain(const struct dns *dns, const struct dns_query *query)
{
    size_t at = 0;

    while (query->name_len - at > dns->domain_len)
        at += 1U + query->name[at];
    if (query->name_len - at != dns->domain_len ||
        strncasecmp((const char *)query->name + at, dns->domain, dns->domain_len) != 0)
        return -1;
    return (int)at;
}

/* Adds the records, and returns the code of the answer. */
static int resolve(struct lookup *lookup, const struct dns_query *query)
{
    int labels_len = find_domain(lookup->dns, query);
    struct dns_name name;
    int code = ns_r_noerror;

    if (labels_len < 0 || query->class != ns_c_in || query->type == ns_t_axfr ||
        query->type == ns_t_ixfr)
        return ns_r_refused;
    lookup->domain_at = DNS_QUESTION_AT + (size_t)labels_len;
    name = dns_name_read(bytes_of((const char *)query->name, (size_t)labels_len),
                         lookup->dns->registry, lookup->dns->options.accounts);
    if (name.kind == DNS_NAME_UNKNOWN)
        code = ns_r_nxdomain;
    else if (name.kind == DNS_NAME_TOO_EARLY)
        code = ns_r_servfail;
    else if (name.kind == DNS_NAME_SERVICE)
        code = find_instances(lookup, &name);
    else if (name.kind == DNS_NAME_NODES)
        code = find_nodes(lookup, name.zone);
    if (code == ns_r_noerror)
        add_records(lookup, &name);
    if (code != ns_r_servfail && lookup->reply.counts[ns_s_an] == 0 && !lookup->reply.is_truncated)
        add_domain_record(lookup, ns_s_ns, ns_t_soa);
    return code;
}

/* HAProxy takes the last error of all daemons, so SERVFAIL would hide another daemon's NXDOMAIN. CoreDNS passes
 * SERVFAIL on, but asks again after a timeout. It then avoids the daemon while its health check, a query for the root,
 * gets no answer either. A daemon in doubt answers that check, since it may be the last one. */
static bool leaves_to_others(const struct dns *dns, const struct dns_query *query, int code)
{
    const struct directory *directory = directory_of(dns->registry);

    if (directory->is_in_doubt || (directory->distrusts_silence && code == ns_r_servfail))
        return code == ns_r_servfail;
    return (code == ns_r_servfail || (code == ns_r_refused && query->name_len == 1)) &&
           (directory->is_partial || dns->registry->members == NULL);
}

/* Networks that the internet does not route, so a forged query cannot direct an answer at a third party. Besides those
 * of RFC 1918, clouds and VPNs give pods addresses in the three that follow them. */
static constexpr char private_networks[] =
    "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 198.18.0.0/15 240.0.0.0/4 "
    "127.0.0.0/8 169.254.0.0/16 ::1 fc00::/7 fe80::/10";

size_t dns_answer(struct dns *dns, struct bytes in, const char *ip, enum dns_transport transport,
                  char *out)
{
    struct registry_counts *counts = &dns->registry->counts;
    const char *zone = zones_find(&dns->registry->options->zones, ip);
    struct target targets[DNS_INSTANCES_MAX];
    struct lookup lookup = {.dns = dns, .zone = text_or_empty(zone), .targets = targets};
    struct dns_query query;
    bool is_capped;
    int code;

    if (!dns_query_read(&query, in)) {
        counts->dns_ignored++;
        return 0;
    }
    is_capped = transport == DNS_UDP && query.udp_max > NS_PACKETSZ &&
                !ip_networks_contain(private_networks, ip);
    if (is_capped)
        query.udp_max = NS_PACKETSZ;
    dns_reply_begin(&lookup.reply, &query, out, transport == DNS_UDP ? query.udp_max : NS_MAXMSG);
    lookup.reply.ttl_s = dns->options.ttl_s;
    lookup.type = query.type;
    lookup.is_remote = !server_info_is_loopback(ip);
    code = query.error != 0 ? query.error : resolve(&lookup, &query);
    counts->dns_failed += code == ns_r_servfail;
    if (leaves_to_others(dns, &query, code))
        return 0;
    if (is_capped && lookup.reply.is_truncated) {
        log_ratelimited(LOG_WARN, "dns.truncated",
                        "ip=%s reason=\"public addresses get at most 512 bytes over UDP; let this "
                        "client use TCP (HAProxy: nameserver NAME tcp@ADDRESS)\"",
                        ip);
    }
    counts->dns_answers++;
    counts->dns_truncated += lookup.reply.is_truncated;
    counts->dns_not_found += code == ns_r_nxdomain;
    counts->dns_refused += code == ns_r_refused || query.error != 0;
    return dns_reply_end(&lookup.reply, code);
}

/* --- options ---------------------------------------------------------------------------------- */

bool dns_domain_is_valid(const char *domain)
{
    return strlen(domain) <= DNS_DOMAIN_MAX &&
           instance_address_read(bytes_of_str(domain)).kind == INSTANCE_ADDRESS_NAME;
}

void dns_set_options(struct dns *dns, const struct dns_options *options)
{
    struct buffer domain = buffer_over(dns->domain, sizeof dns->domain);

    dns->options = *options;
    dns_put_name(&domain, bytes_of_str(options->domain));
    assert(!domain.has_failed);
    dns->domain_len = domain.len;
}

void dns_init(struct dns *dns, struct registry *registry, const struct dns_options *options)
{
    dns->registry = registry;
    dns_set_options(dns, options);
}
