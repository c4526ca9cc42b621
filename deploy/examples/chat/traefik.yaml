# `run` replaces the @NAME@ placeholders.
http:
  routers:
    natter: { service: natter, rule: 'PathRegexp(`^/(natter\.js|subscribe|publish)(/|$)`)', middlewares: [ retry ] }
    backend: { service: backend, rule: "PathPrefix(`/`)" }
  middlewares:
    retry: { retry: { attempts: 20 } }
  services:
    natter:
      loadBalancer:
        servers: [ { url: "http://@NODE_1@" }, { url: "http://@NODE_2@" }, { url: "http://@NODE_3@" } ]
    backend:
      loadBalancer:
        servers: [ { url: "http://@BACKEND@" } ]
