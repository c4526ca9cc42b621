# Two lookup daemons and three nodes, for clients on this machine:
#
#     docker compose -f deploy/compose/compose.yaml up --build   # or podman-compose
#     natter nodes
#
# Give NATS clients all three nodes as seeds: nats://127.0.0.1:4222,nats://127.0.0.1:4223,nats://127.0.0.1:4224
#
# There are no users and no TLS yet, so the ports are open on 127.0.0.1 only. NATTER_HOST=192.168.1.5 opens them on
# another address of this machine; first add users and a cluster password.
# docs/guides/containers.md explains more.
name: natter

x-container: &container
  image: ${NATTER_IMAGE:-natter}
  build:
    context: ../..
    dockerfile: deploy/image/Containerfile
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

x-node: &node
  <<: *container
  stop_grace_period: 30s # longer than drain_timeout in deploy/image/node.conf

x-lookupd: &lookupd
  <<: *container
  entrypoint: ["/natter-lookupd"]
  healthcheck:
    test: ["CMD", "/natter-lookupd", "--healthcheck"]
    interval: 10s

services:
  # Without --addr, a daemon without passwords serves only its own container.
  lookupd-1:
    <<: *lookupd
    command: ["--name", "lookupd-1", "--addr", "0.0.0.0"]
    ports: ["${NATTER_HOST:-127.0.0.1}:4161:4161"] # the HTTP API
  lookupd-2:
    <<: *lookupd
    command: ["--name", "lookupd-2", "--addr", "0.0.0.0"]
    ports: ["${NATTER_HOST:-127.0.0.1}:4171:4161"]

  # Clients cannot reach the addresses of containers. So each node tells them the port of this machine that leads to it.
  node-1:
    <<: *node
    command: ["--name", "node-1", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4222"]
    ports: ["${NATTER_HOST:-127.0.0.1}:4222:4222"]
  node-2:
    <<: *node
    command: ["--name", "node-2", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4223"]
    ports: ["${NATTER_HOST:-127.0.0.1}:4223:4222"]
  node-3:
    <<: *node
    command: ["--name", "node-3", "--cluster_name", "natter", "--lookupd", "lookupd-1,lookupd-2",
              "--client_advertise", "${NATTER_HOST:-127.0.0.1}:4224"]
    ports: ["${NATTER_HOST:-127.0.0.1}:4224:4222"]
