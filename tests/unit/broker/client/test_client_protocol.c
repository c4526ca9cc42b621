#include "node/broker/client/client_protocol.h"

#include "tests/unit/support/ports.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

Test(client_protocol, each_kind_of_port_has_a_complete_row_of_its_own)
{
    static const struct options options;

    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        const struct protocol *row = &client_protocols[kind];

        cr_assert(row->name && row->label && row->scheme && row->tls_scheme);
        cr_expect_neq(row->connection_type, 0, "%s", row->name);
        cr_expect_not_null(client_protocol_options(kind, &options).tls, "%s", row->name);
        for (const struct protocol *other = client_protocols; other < row; other++) {
            /* As in nats-server, a device has the type "mqtt" also over WebSocket. */
            bool are_devices = kind == PORT_MQTT_WEBSOCKET && other == &client_protocols[PORT_MQTT];

            cr_expect_eq(strcmp(row->name, other->name) == 0, are_devices, "%s", row->name);
            cr_expect_str_neq(row->label, other->label);
            cr_expect_neq(row->connection_type, other->connection_type, "%s", row->name);
        }
    }
}

Test(client_protocol, info_advertises_each_port_under_the_name_of_its_row)
{
    static const char *const url[] = {"a:1"};

    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        struct server_info info = {.server_id = "id"};
        char line[1024] = "";
        char expected[64];

        if (client_protocols[kind].urls_name == NULL)
            continue;
        client_protocol_set_urls(kind, &info, (struct server_urls){url, 1});
        server_info_write(&info, line, sizeof line - 1);
        snprintf(expected, sizeof expected, "\"%s\":[\"a:1\"]", client_protocols[kind].urls_name);
        cr_expect_not_null(strstr(line, expected), "%s", line);
        for (enum port_kind other = 0; other < client_protocol_count; other++)
            cr_expect_eq(client_protocol_urls(other, &info).count, other == kind ? 1 : 0);
    }
}

Test(client_protocol, websocket_port_uses_the_certificate_of_the_nats_port_unless_told_otherwise)
{
    struct options options = {.tls.cert_file = "nats.pem"};

    cr_expect_not(tls_is_configured(client_protocol_options(PORT_WEBSOCKET, &options).tls),
                  "the port is closed");
    options.websocket_port = 8080;
    cr_expect_str_eq(client_protocol_options(PORT_WEBSOCKET, &options).tls->cert_file, "nats.pem");
    options.websocket_tls.cert_file = "own.pem";
    cr_expect_str_eq(client_protocol_options(PORT_WEBSOCKET, &options).tls->cert_file, "own.pem");
    options.websocket_no_tls = true;
    cr_expect_not(tls_is_configured(client_protocol_options(PORT_WEBSOCKET, &options).tls));
}

Test(client_protocol, modules_get_their_ports_in_the_order_of_the_list)
{
    cr_expect_str_eq(client_protocols[PORT_REDIS].label, "redis");
    cr_expect_str_eq(client_protocols[PORT_MQTT].label, "mqtt");
    cr_expect_str_eq(client_protocols[PORT_MQTT_WEBSOCKET].label, "mqtt_websocket");
    cr_expect_str_eq(client_protocols[PORT_HTTP].label, "http");
}
