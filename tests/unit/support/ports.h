/* ports: the kinds of port that the modules get, in the order of node/modules.c. test_client_protocol.c checks them. */
#ifndef NATTER_TESTS_UNIT_SUPPORT_PORTS_H
#define NATTER_TESTS_UNIT_SUPPORT_PORTS_H

#include "node/config/options.h"

#define PORT_REDIS PORT_OF_MODULES
#define PORT_HTTP (PORT_REDIS + 1)
#define PORT_MQTT (PORT_REDIS + 2)
#define PORT_MQTT_WEBSOCKET (PORT_REDIS + 3)

#endif
