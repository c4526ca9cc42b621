# Starts a leaf node: its clients share subjects with those of another cluster, the hub.
#
#     export HUB_URL=nats-leaf://USER:PASSWORD@hub.example.com
#     docker compose -f deploy/compose/compose.leafnode.yaml up --build       # or podman-compose
#
# Clients connect to nats://127.0.0.1:4222. docs/guides/containers.md explains more.
name: natter-leafnode

services:
  leafnode:
    image: ${NATTER_IMAGE:-natter}
    build:
      context: ../..
      dockerfile: deploy/image/Containerfile
    command: ["--name", "${NATTER_NAME:-leafnode}"]
    environment: ["HUB_URL=${HUB_URL}"]
    volumes: ["./leafnode.conf:/etc/natter/node.conf:ro"]
    ports: ["${NATTER_HOST:-127.0.0.1}:4222:4222"]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 30s # longer than drain_timeout in leafnode.conf
