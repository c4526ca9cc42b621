# Options, users and accounts. No password may end up in a ConfigMap.
replicas: 5
zone: eu-a
clusterName: shop
drainSeconds: 90
env:
  - {name: MAX_PAYLOAD, value: 2mb}
config:
  max_payload: << $MAX_PAYLOAD >>
  max_pending: 128MiB
  max_connections: 1000000
  ping_interval: 90s
  no_auth_user: guest
  system_account: OPS
  log_format: json
  cluster: {permissions: {import: ["orders.>", "_INBOX.>"], export: ["orders.>", "_INBOX.>"]}}
  accounts:
    SHOP:
      mappings: {"orders.*": "o.$1"}
      users:
        - {user: seller, password: "hunter2 & <co>", permissions: {publish: "orders.>"}}
        - {user: guest, password: hunter2}
    OPS: {users: [{user: admin, password: hunter2}]}
lookupd:
  replicas: 3
  env: [{name: MAX_NODES, value: "100"}]
  config: {max_nodes: << $MAX_NODES >>, zones: {"10.1.0.0/16": eu-a}}
toolbox: true
testSecret: client
