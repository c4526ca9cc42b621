websocket:
  enabled: true
  host: ws.example.org
  hosts: [ws.example.com]
  ingressClassName: nginx
  tlsSecret: ws
  annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"}
config:
  authorization: {token: hunter2}
  websocket: {same_origin: true}
