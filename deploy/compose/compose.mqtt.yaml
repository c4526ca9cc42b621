# Lets MQTT clients connect to the nodes of compose.yaml, on the ports 1883, 1884 and 1885:
#
#     docker compose -f deploy/compose/compose.yaml -f deploy/compose/compose.mqtt.yaml up --build
#
# docs/guides/containers.md explains more.
services:
  node-1:
    command: ["--name", "node-1", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2", "--addr", "0.0.0.0",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4222", "--mqtt_port", "1883", "--max_payload", "8mb"]
    ports: ["${NATTER_HOST:-127.0.0.1}:1883:1883"]
  node-2:
    command: ["--name", "node-2", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2", "--addr", "0.0.0.0",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4223", "--mqtt_port", "1883", "--max_payload", "8mb"]
    ports: ["${NATTER_HOST:-127.0.0.1}:1884:1883"]
  node-3:
    command: ["--name", "node-3", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2", "--addr", "0.0.0.0",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4224", "--mqtt_port", "1883", "--max_payload", "8mb"]
    ports: ["${NATTER_HOST:-127.0.0.1}:1885:1883"]
