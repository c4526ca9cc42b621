#include "node/broker/client/client_protocol.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

Test(client_protocol, each_kind_of_port_has_a_complete_row_of_its_own)
{
    static const struct options options;

    for (int kind = 0; kind < PORT_KINDS; kind++) {
        const struct client_protocol *row = &client_protocols[kind];

        cr_assert(row->name && row->label && row->scheme && row->tls_scheme && row->options);
        cr_expect_neq(row->connection_type, 0, "%s", row->name);
        cr_expect_not_null(row->options(&options).tls, "%s", row->name);
        for (const struct client_protocol *other = client_protocols; other < row; other++) {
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

    for (enum port_kind kind = 0; kind < PORT_KINDS; kind++) {
        struct server_info info = {.server_id = "id"};
        char line[1024] = "";
        char expected[64];

        if (client_protocols[kind].urls_name == NULL)
            continue;
        client_protocol_set_urls(kind, &info, (struct server_urls){url, 1});
        server_info_write(&info, line, sizeof line - 1);
        snprintf(expected, sizeof expected, "\"%s\":[\"a:1\"]", client_protocols[kind].urls_name);
        cr_expect_not_null(strstr(line, expected), "%s", line);
        for (enum port_kind other = 0; other < PORT_KINDS; other++)
            cr_expect_eq(client_protocol_urls(other, &info).count, other == kind ? 1 : 0);
    }
}

Test(client_protocol, websocket_port_uses_the_certificate_of_the_nats_port_unless_told_otherwise)
{
    const struct client_protocol *websocket = &client_protocols[PORT_WEBSOCKET];
    struct options options = {.tls.cert_file = "nats.pem"};

    cr_expect_not(tls_is_configured(websocket->options(&options).tls), "the port is closed");
    options.websocket_port = 8080;
    cr_expect_str_eq(websocket->options(&options).tls->cert_file, "nats.pem");
    options.websocket_tls.cert_file = "own.pem";
    cr_expect_str_eq(websocket->options(&options).tls->cert_file, "own.pem");
    options.websocket_no_tls = true;
    cr_expect_not(tls_is_configured(websocket->options(&options).tls));
}
