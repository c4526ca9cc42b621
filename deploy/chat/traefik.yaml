# `run` replaces the words between two @.
http:
  routers:
    natter: { service: natter, rule: "Path(`/natter.js`) || Path(`/subscribe`) || PathPrefix(`/publish/`)" }
    backend: { service: backend, rule: "PathPrefix(`/`)" }
  services:
    natter:
      loadBalancer:
        servers: [ { url: "http://@NODE_1@" }, { url: "http://@NODE_2@" }, { url: "http://@NODE_3@" } ]
    backend:
      loadBalancer:
        servers: [ { url: "http://@BACKEND@" } ]
