# Certificates from cert-manager.
tls:
  issuerRef: {name: ca, kind: ClusterIssuer}
  clients: {enabled: true, hosts: [ws.example.org]}
  cluster: {enabled: true}
  leafnodes: {enabled: true, verify: true}
leafnodes: {port: 7422}
websocket: {enabled: true}
external:
  type: NodePort
  host: nats.example.org
  publish: [nats, leafnodes, websocket]
  allowAnonymous: [nats, websocket]
  nodePort: 30422
  nodePorts: {leafnodes: 30742, websocket: 30808}
