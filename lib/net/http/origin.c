#include "lib/net/http/origin.h"

#include "lib/base/ip_network.h"
#include "lib/base/text.h"
#include "lib/net/address.h"

#include <strings.h>

/* Domains that are reserved, or that private networks use and the root zone does not have. */
#define PRIVATE_DOMAINS                                                                            \
    "*.localhost *.localdomain *.local *.internal *.home.arpa *.lan *.test *.svc *.natter"

struct origin {
    char scheme[32];
    bool is_wildcard; /* "*." precedes the host */
    struct address address;
};

static int default_port(const char *scheme)
{
    return strcasecmp(scheme, "https") == 0 || strcasecmp(scheme, "wss") == 0 ? 443 : 80;
}

/* "host" or "host:port" */
static bool parse_host(struct bytes text, int port, struct address *out)
{
    struct net_error error;

    return address_parse(text, port, out, &error) && out->host[0] != '\0' && out->port > 0;
}

/* "scheme://host:port", with any path after it. Only an entry of the list may have a wildcard. */
static bool parse_origin(struct bytes url, bool is_entry, struct origin *out)
{
    struct bytes scheme = bytes_take_until(&url, ':');

    if (scheme.len == 0 || !text_copy(scheme, out->scheme, sizeof out->scheme) ||
        !bytes_skip(&url, "//"))
        return false;
    out->is_wildcard = is_entry && bytes_skip(&url, "*.");
    return parse_host(bytes_take_until(&url, '/'), default_port(out->scheme), &out->address);
}

static bool covers_address(const struct origin *origin, const struct address *address)
{
    const char *host = address->host;
    size_t len = strlen(origin->address.host);

    if (origin->is_wildcard) {
        if (strlen(host) < len + 2)
            return false;
        host += strlen(host) - len;
    }
    return origin->address.port == address->port && strcasecmp(origin->address.host, host) == 0 &&
           (!origin->is_wildcard || host[-1] == '.');
}

static bool is_from_request_host(const struct origin *origin, const struct http_request *request,
                                 bool is_encrypted)
{
    struct address here;
    struct bytes host;

    return http_request_header(request, "Host", &host) &&
           parse_host(host, is_encrypted ? 443 : 80, &here) && covers_address(origin, &here);
}

static struct bytes list_of(const struct origin_policy *policy)
{
    return bytes_of_str(text_or_empty(policy->allowed));
}

static bool lists_all(const struct origin_policy *policy)
{
    for (struct bytes rest = list_of(policy); rest.len > 0;) {
        if (bytes_equal_str(bytes_take_until(&rest, ' '), "*"))
            return true;
    }
    return false;
}

bool origin_of(const struct http_request *request, struct bytes *out)
{
    return http_request_header(request, "Origin", out) ||
           http_request_header(request, "Sec-WebSocket-Origin", out);
}

/* False if the request has no origin, or one such as "null". */
static bool read_origin(const struct http_request *request, struct origin *out)
{
    struct bytes text;

    return origin_of(request, &text) && parse_origin(text, false, out);
}

bool origin_is_listed(const struct origin_policy *policy, const struct http_request *request)
{
    struct origin origin, one;

    if (!read_origin(request, &origin))
        return false;
    for (struct bytes rest = list_of(policy); rest.len > 0;) {
        if (parse_origin(bytes_take_until(&rest, ' '), true, &one) &&
            strcasecmp(one.scheme, origin.scheme) == 0 && covers_address(&one, &origin.address))
            return true;
    }
    return false;
}

bool origin_is_allowed(const struct origin_policy *policy, const struct http_request *request)
{
    struct origin origin;
    struct bytes text;

    if (!origin_of(request, &text))
        return true;
    if (policy->is_same && !(parse_origin(text, false, &origin) &&
                             is_from_request_host(&origin, request, policy->is_encrypted)))
        return false;
    if (policy->ignores_credentials && origin_is_foreign(policy, request))
        return false;
    return list_of(policy).len == 0 || lists_all(policy) || origin_is_listed(policy, request);
}

bool origin_is_own(const struct http_request *request)
{
    struct origin origin;
    struct bytes text;

    if (http_request_header(request, "Sec-Fetch-Site", &text))
        return bytes_equal_str(text, "same-origin") || bytes_equal_str(text, "none");
    if (!http_request_header(request, "Origin", &text))
        return true;
    /* A proxy may have removed the encryption, so take the default port from the page's URL. */
    return parse_origin(text, false, &origin) &&
           is_from_request_host(&origin, request, default_port(origin.scheme) == 443);
}

bool origin_is_surely_own(const struct origin_policy *policy, const struct http_request *request)
{
    struct bytes origin;

    return origin_is_own(request) &&
           !(policy->is_encrypted && origin_of(request, &origin) && bytes_skip(&origin, "http:"));
}

static bool is_host_listed(struct bytes host, const char *list)
{
    for (struct bytes rest = bytes_of_str(list); rest.len > 0;) {
        struct bytes name = bytes_take_until(&rest, ' ');
        bool is_suffix =
            bytes_equal_str(name, "*") || (name.len > 1 && memcmp(name.data, "*.", 2) == 0);

        name = bytes_after(name, is_suffix);
        if ((is_suffix ? host.len > name.len : host.len == name.len) &&
            strncasecmp(host.data + host.len - name.len, name.data, name.len) == 0)
            return true;
    }
    return false;
}

/* Browsers take a name that ends in a number for an IPv4 address, and never look it up. */
static bool ends_in_number(struct bytes host)
{
    while (host.len > 0 && host.data[host.len - 1] >= '0' && host.data[host.len - 1] <= '9')
        host.len--;
    return host.len == 0 || host.data[host.len - 1] == '.';
}

bool origin_host_is_known(const struct http_request *request, const char *allowed)
{
    struct bytes header;
    struct bytes host;

    if (!http_request_header(request, "Host", &header))
        return true;
    host = bytes_take_until(&header, ':'); /* of an IPv6 address, a part without a dot remains */
    if (host.len > 0 && host.data[host.len - 1] == '.')
        host.len--;
    if (host.len == 0 || memchr(host.data, '.', host.len) == NULL)
        return true;
    return (host.data[host.len - 1] != '.' && ends_in_number(host)) ||
           is_host_listed(host, PRIVATE_DOMAINS) ||
           (allowed != NULL && is_host_listed(host, allowed));
}

bool origin_may_be_rebound(const struct origin_policy *policy, const struct http_request *request)
{
    struct bytes header = bytes_of("", 0);
    struct address host;
    struct origin one;

    if (!policy->is_loopback || policy->is_encrypted || origin_host_is_known(request, nullptr))
        return false;
    http_request_header(request, "Host", &header);
    if (!parse_host(header, 80, &host))
        return true;
    for (struct bytes rest = list_of(policy); rest.len > 0;) {
        if (!parse_origin(bytes_take_until(&rest, ' '), true, &one))
            continue;
        host.port = one.address.port; /* the name decides; a proxy may have changed the port */
        if (covers_address(&one, &host))
            return false;
    }
    return true;
}

static bool is_from_loopback(const struct http_request *request)
{
    struct origin origin;

    return read_origin(request, &origin) &&
           (ip_networks_contain("127.0.0.0/8 ::1", origin.address.host) ||
            is_host_listed(bytes_of_str(origin.address.host), "localhost *.localhost"));
}

bool origin_is_foreign(const struct origin_policy *policy, const struct http_request *request)
{
    struct bytes text;

    if (lists_all(policy) || origin_is_listed(policy, request) || is_from_loopback(request))
        return false;
    /* Browsers name the origin of each request, except for a GET that is no upgrade. */
    if (!origin_of(request, &text) &&
        (request->method != HTTP_GET || http_request_header(request, "Sec-WebSocket-Key", &text)))
        return false;
    return !origin_is_surely_own(policy, request) || origin_may_be_rebound(policy, request);
}

bool origin_may_be_foreign(const struct origin_policy *policy, const struct http_request *request)
{
    struct http_request named = {.method = request->method, .header_count = 2};
    struct bytes text;

    if (origin_of(request, &text) || http_request_header(request, "Sec-Fetch-Site", &text) ||
        !http_request_header(request, "User-Agent", &text) || !bytes_skip(&text, "Mozilla/"))
        return origin_is_foreign(policy, request);
    /* Judge the Referer like an Origin. A missing one is empty, and so neither own nor listed. */
    named.headers[0] = (struct http_header){bytes_of_str("Host"), bytes_of_str("")};
    named.headers[1] = (struct http_header){bytes_of_str("Origin"), bytes_of_str("")};
    if (http_request_header(request, "Host", &text))
        named.headers[0].value = text;
    if (http_request_header(request, "Referer", &text))
        named.headers[1].value = text;
    return origin_is_foreign(policy, &named);
}

const char *origin_check(const char *url)
{
    struct origin origin;

    return strcmp(url, "*") == 0 || parse_origin(bytes_of_str(url), true, &origin)
               ? NULL
               : "expected a URL such as https://app.example or https://*.app.example, or \"*\"";
}
