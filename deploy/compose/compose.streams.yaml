# Adds three nats-servers to the cluster of compose.yaml. They keep streams, key-value and object stores for its
# clients:
#
#     docker compose -f deploy/compose/compose.yaml -f deploy/compose/compose.streams.yaml up --build
#
# docs/guides/containers.md explains more.
x-streams: &streams
  image: ${NATS_SERVER_IMAGE:-docker.io/library/nats:2-alpine}
  command: ["--config", "/etc/nats/streams.conf"]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  healthcheck:
    test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8222/healthz"]
    interval: 10s

services:
  streams-1:
    <<: *streams
    environment: {SERVER_NAME: streams-1}
    volumes: ["./streams.conf:/etc/nats/streams.conf:ro", "streams-1:/data"]
  streams-2:
    <<: *streams
    environment: {SERVER_NAME: streams-2}
    volumes: ["./streams.conf:/etc/nats/streams.conf:ro", "streams-2:/data"]
  streams-3:
    <<: *streams
    environment: {SERVER_NAME: streams-3}
    volumes: ["./streams.conf:/etc/nats/streams.conf:ro", "streams-3:/data"]

volumes: {streams-1: {}, streams-2: {}, streams-3: {}}
