# A cluster that is a leaf node of one hub, and the hub of others. Credentials come from a Secret.
leafnodes:
  remotes: [{url: << $HUB_URL >>, deny_exports: [internal.>]}]
  port: 7422
  authorization: {user: site, password: << $SITE_PASSWORD >>}
  secretName: leafnodes
external: {type: LoadBalancer, host: nats.example.org, publish: [leafnodes]}
clusterName: workshop
tls: {leafnodes: {enabled: true, secretName: certificate}}
config: {leafnodes: {reconnect: 5s}}
