redis: {enabled: true}
tls:
  clients: {enabled: true, secretName: clients}
config:
  authorization: {token: hunter2}
  redis: {separator: ":"}
