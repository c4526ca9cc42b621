# Browsers with tokens, behind a load balancer with the PROXY protocol.
websocket: {enabled: true, host: events.example.org}
config:
  proxy_protocol: true
  proxy_protocol_from: [10.1.0.0/24]
  websocket: {http: true, token_cookie: token, allowed_origins: ["https://shop.example.org"]}
  authorization:
    tokens:
      - {issuer: a, audience: natter, jwks_url: "https://id.example.org/keys", permissions: {subscribe: ["user.{{sub}}.>"]}}
      - {issuer: b, audience: natter, jwks_url: "http://id.example.org:8081/keys", jwks_allow_http: true, permissions: {subscribe: [news]}}
