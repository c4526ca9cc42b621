# Lets Redis clients publish and subscribe at the nodes of compose.yaml, on the ports 6379, 6380 and 6381:
#
#     docker compose -f deploy/compose/compose.yaml -f deploy/compose/compose.redis.yaml up --build
#
# docs/guides/containers.md explains more.
services:
  node-1:
    command: ["--name", "node-1", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2", "--addr", "0.0.0.0",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4222", "--redis_port", "6379", "--max_payload", "8mb"]
    ports: ["${NATTER_HOST:-127.0.0.1}:6379:6379"]
  node-2:
    command: ["--name", "node-2", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2", "--addr", "0.0.0.0",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4223", "--redis_port", "6379", "--max_payload", "8mb"]
    ports: ["${NATTER_HOST:-127.0.0.1}:6380:6379"]
  node-3:
    command: ["--name", "node-3", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2", "--addr", "0.0.0.0",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4224", "--redis_port", "6379", "--max_payload", "8mb"]
    ports: ["${NATTER_HOST:-127.0.0.1}:6381:6379"]
