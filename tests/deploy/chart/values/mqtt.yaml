mqtt: {enabled: true}
tls:
  clients: {enabled: true, secretName: clients}
config:
  authorization: {token: hunter2}
  mqtt: {max_retained_bytes: 500000}
