#! The comment above a value is its description in README.md: run deploy/helm/generate after a change.

## Nodes

# Number of nodes. Nothing else has to change when you scale.
replicas: 3
# Options of natter-node, in YAML: see docs/reference/options.md. `authorization` and `accounts` go into a Secret, the
# rest into a ConfigMap. Write `<< $NAME >>` for a variable of `env`. `include` names a file with more options, from
# `extraVolumes`.
config: {}
# When a Job checks the configuration before Helm changes anything: `upgrade`, `never`, or `always` for Argo CD, which
# cannot tell upgrades from installations.
checkConfig: upgrade
# Existing Secret with the key `access.conf`, which contains `authorization` or `accounts`. Use it to keep users out of
# your values.
accessSecret: ""
# Existing Secret with the key `operator.conf`, for operator mode. It contains `operator`, `system_account`, `resolver`
# and `resolver_preload`, as `nsc generate config` writes them.
operatorSecret: ""
# Time in seconds that a stopping node takes to move its clients to the others.
drainSeconds: 25
# Zone of the nodes. Without it, Kubernetes 1.35 and later tells each node the zone of its machine.
zone: ""
# More environment variables of the nodes, for `config`.
env: []
# ConfigMaps and Secrets with more variables, such as `[{secretRef: {name: shop}}]`.
envFrom: []
# Processor and memory of a node. It uses at most 3/4 of the memory limit for messages and connections.
resources:
  requests: {cpu: 250m, memory: 512Mi}
  limits: {memory: 512Mi}

autoscaling:
  # Change the number of nodes with the load. `replicas` then has no effect.
  enabled: false
  # Smallest number of nodes.
  minReplicas: 3
  # Largest number of nodes.
  maxReplicas: 9
  # Add nodes above this use of the requested processor time, in percent. 0: ignore it.
  cpuPercent: 70
  # Add nodes above this number of clients per node. 0: ignore it. This needs the metric `natter_connections` in the
  # custom metrics API, for example from prometheus-adapter.
  connectionsPerNode: 0

## Logins of pods

serviceAccounts:
  # Pods log in with a token of their ServiceAccount, for the audience `natter`, and get the subjects `NAMESPACE.>`.
  # Their clients need the inbox prefix `_REPLY.NAMESPACE`.
  enabled: false
  # A connection outlasts its token, even a stolen one. `false` closes each pod once an hour, which nats-py does not
  # survive.
  checkOnlyAtLogin: true
  # Subscriptions that all pods of one ServiceAccount together may have at each node. -1: no limit.
  maxSubscriptions: 50000
  # Maximum length of a pod's subjects and queue groups, which must also be printable UTF-8. -1: no restriction.
  maxSubjectBytes: 512
  # Account of the pods, from `config.accounts` or `accessSecret`. Empty: the global one.
  account: ""
  # Further subjects and names of services for a ServiceAccount, such as
  # `{web/front: {publish: [billing.ask], subscribe: [news.>], services: [www]}}`.
  # A queue group needs an entry of `subscribe` that names it, such as `billing.jobs workers`.
  grants: {}

## Cluster

# Name of the cluster. The default is the name of the release. Required with `leafnodes.remotes`: it has to differ from
# the names of the hub and its other leaf nodes.
clusterName: ""
# Existing Secret with the keys `cluster-password`, for nodes and lookup daemons, and `operator-password`, for the
# daemons' HTTP API. Without it, the first installation generates one. Required where Helm cannot ask Kubernetes for it,
# as with Argo CD. The password of the operator may not contain single quotes.
existingSecret: ""

lookupd:
  # Number of lookup daemons.
  replicas: 2
  # Options of natter-lookupd, in YAML: see docs/reference/lookupd-options.md.
  config: {}
  # More environment variables of the lookup daemons, for `lookupd.config`.
  env: []
  # ConfigMaps and Secrets with more variables.
  envFrom: []
  # Processor and memory of a lookup daemon.
  resources:
    requests: {cpu: 50m, memory: 256Mi}
    limits: {memory: 256Mi}

## Clients outside the cluster

external:
  # `LoadBalancer` or `NodePort`: create another Service, for clients outside the Kubernetes cluster.
  type: ""
  # Ports of this Service: `nats` for clients, `leafnodes`, `websocket`, `redis`, `mqtt`. Empty: `[nats]`, but a hub
  # has to choose.
  publish: []
  # Ports that this Service or an Ingress may publish although anybody can log in there, such as `[websocket]`.
  allowAnonymous: []
  # Host name or address that leads to the Service from outside. Nodes tell it to their clients. Without it, clients
  # behind a LoadBalancer only know the address that they connected to, and those of a NodePort are told the addresses
  # of the machines.
  host: ""
  # Port of the load balancer for `nats`. The other ports have the same number as inside.
  port: 4222
  # Port on each machine for `nats`, 30000 to 32767. Required for the type `NodePort`.
  nodePort: 0
  # The same for the other ports, such as `{leafnodes: 30742}`.
  nodePorts: {}
  # Annotations of the Service, for the cloud's load balancer.
  annotations: {}
  # Class of the load balancer.
  loadBalancerClass: ""
  # Networks that may connect to the load balancer. Empty: all.
  sourceRanges: []
  # `Local` keeps the addresses of clients, but only machines with a node accept them.
  trafficPolicy: Cluster

websocket:
  # Serve WebSocket on port 8080 of the nodes.
  enabled: false
  # Host name of an Ingress for WebSocket clients. Empty: no Ingress.
  host: ""
  # More host names of the Ingress.
  hosts: []
  # Paths that lead to the nodes. To share the host with your application: `[/natter.js, /subscribe, /publish,
  # /request]`.
  paths: [/]
  # Gateways that serve `host` by HTTPS, such as `[{name: public, namespace: gateways}]`. An HTTPRoute then replaces the
  # Ingress.
  parentRefs: []
  # Class of the Ingress.
  ingressClassName: ""
  # Annotations of the Ingress.
  annotations: {}
  # Secret with the certificate of the Ingress. Without it, the Ingress does not use TLS.
  tlsSecret: ""

## Redis clients

redis:
  # Let Redis clients publish and subscribe on port 6379 of the nodes. With `tls.clients`, the port requires TLS.
  enabled: false

## MQTT devices

mqtt:
  # Let MQTT clients connect to port 1883 of the nodes, and to the WebSocket port if that is on. With `tls.clients`, the
  # port requires TLS.
  enabled: false

## Service discovery

dns:
  # The lookup daemons answer DNS queries for services and nodes, at port 53 of another Service.
  enabled: false
  # Accounts whose services DNS shows, such as `["$G", SHOP]`. DNS has no login.
  accounts: []
  # Fixed address of that Service, because CoreDNS forwards only to addresses. Empty: Kubernetes chooses one.
  clusterIP: ""

## Leaf nodes

leafnodes:
  # Hubs that the nodes connect to as leaf nodes, as in the option `leafnodes.remotes`, such as
  # `[{url: << $HUB_URL >>, account: SHOP}]`.
  remotes: []
  # Port for leaf nodes of other clusters, usually 7422. `external.publish` opens it to the outside. 0: none.
  port: 0
  # Who may connect there, as in the option `leafnodes.authorization`, such as
  # `{user: site, password: << $SITE_PASSWORD >>}`.
  authorization: {}
  # Existing Secret for both. Its keys are variables, such as `HUB_URL`, and files in `/etc/natter/leafnodes`.
  secretName: ""

## Encryption

tls:
  # Issuer of cert-manager, such as `{name: ca, kind: ClusterIssuer}`. It creates the certificates below that have no
  # `secretName`.
  issuerRef: {}
  clients:
    # Use TLS for clients.
    enabled: false
    # Existing Secret with `tls.crt`, `tls.key` and, for `verify`, `ca.crt`.
    secretName: ""
    # More host names for the certificate from cert-manager.
    hosts: []
    # Require client certificates signed by `ca.crt`.
    verify: false
  cluster:
    # Use TLS between nodes and lookup daemons.
    enabled: false
    # Accept servers without TLS, too. A running release needs this step to switch TLS on or off: see
    # docs/guides/kubernetes-upgrades.md.
    allowNonTLS: false
    # Existing Secret with `tls.crt`, `tls.key` and `ca.crt`. The certificate has to contain the name of the lookup
    # daemons' Service.
    secretName: ""
  leafnodes:
    # Use TLS at `leafnodes.port`, and for those of `leafnodes.remotes` that have no `tls` of their own.
    enabled: false
    # Existing Secret. A hub needs `tls.crt` and `tls.key`, and a leaf node `ca.crt`. With `verify`, both need all.
    secretName: ""
    # More host names for the certificate from cert-manager.
    hosts: []
    # A hub requires certificates signed by `ca.crt`, and a leaf node shows its certificate.
    verify: false

## Network policies

networkPolicy:
  # Restrict who can connect to each port, and where nodes can connect to. This needs a network plugin that supports it.
  enabled: true
  # Namespaces whose pods may connect as clients, such as `[shop, web]`, or sources as in a NetworkPolicy. Empty: only
  # the namespace of natter. This also holds for leaf nodes. With `serviceAccounts`, empty opens port 4222 to all pods.
  clients: []
  # More sources for the ports that `external` or an Ingress publishes, such as `[{ipBlock: {cidr: 0.0.0.0/0}}]`. If
  # both lists are empty, everybody may connect to these ports.
  published: []
  # The same for the monitoring ports: the namespace of your Prometheus. Empty: nobody.
  monitoring: []
  # The same for applications that find services by HTTP. They reach port 4161 of the lookup daemons, but not `/connz`.
  discovery: []
  # The same for other nodes, such as nats-servers. Nodes may connect to their port 6222, too.
  cluster: []
  # The same for DNS queries: the namespace of CoreDNS, and those of load balancers. That of natter is always allowed.
  dns: [kube-system]
  # More allowed destinations of nodes: rules of `egress`.
  egress: []

## Monitoring

monitoring:
  # Annotate pods with `prometheus.io/scrape`, for a Prometheus without an operator.
  annotations: false
  podMonitor:
    # Create a PodMonitor for the Prometheus Operator.
    enabled: false
    # Labels by which your Prometheus selects it.
    labels: {}
    # Time between two scrapes.
    interval: 30s
  alerts:
    # Create a PrometheusRule with the alerts of docs/guides/alerts.md.
    enabled: false
    # Labels by which your Prometheus selects it.
    labels: {}
  dashboard:
    # Create a ConfigMap with the Grafana dashboard.
    enabled: false
    # Labels by which your Grafana finds it.
    labels: {grafana_dashboard: "1"}
    # Annotations, such as the folder in Grafana.
    annotations: {}

## Image

image:
  # Name of the image, with its registry.
  repository: natter
  # Version of the image. The default is the version of the chart's application.
  tag: ""
  # Digest of the image, such as `sha256:...`. It replaces the tag.
  digest: ""
  # `Always`, `IfNotPresent` or `Never`.
  pullPolicy: IfNotPresent
cliImage:
  # Image with the command line, for the toolbox and `helm test`. The default is `image.repository` and `-cli`.
  repository: ""
  # Version of this image. The default is `image.tag`.
  tag: ""
  # Digest of this image.
  digest: ""
global:
  image:
    # Registry of all images whose `repository` has none.
    registry: ""
    # Names of more Secrets like those in `imagePullSecrets`.
    pullSecretNames: []
# Secrets with the registry's passwords, such as `[{name: registry}]`.
imagePullSecrets: []

## Tools

# Run a pod with the command line and the rights of the operator: `kubectl exec deployment/shop-natter-toolbox --
# /natter nodes`.
toolbox: false
# Secret with the environment variables NATS_USER and NATS_PASSWORD, or NATS_TOKEN, for the toolbox and `helm test`.
# With `operatorSecret`, it has the file `user.creds` instead. Required for logins other than `serviceAccounts`.
testSecret: ""

## Pods

podDisruptionBudget:
  # Number of nodes, and of lookup daemons, that may be away while machines are drained.
  # `merge: {PodDisruptionBudget/node: null}` removes this limit.
  maxUnavailable: 1
# Spread of nodes and lookup daemons over machines. The default spreads them over zones and hosts as evenly as possible.
# `[]`: none. Entries without a `labelSelector` get that of the pods.
topologySpreadConstraints: null
# Machines that the pods may use, by label.
nodeSelector: {}
# Taints that the pods tolerate.
tolerations: []
# Affinity of the pods. Jobs, the toolbox and `helm test` get only `nodeAffinity`.
affinity: {}
# Priority class of the pods.
priorityClassName: ""
serviceAccount:
  # Create a ServiceAccount for the pods of natter. They get its token only with `serviceAccounts`.
  create: false
  # Its name, or that of an existing one. Empty: the name of the nodes with `create`, and otherwise `default`.
  name: ""
  # Its annotations.
  annotations: {}
# More labels of the pods.
podLabels: {}
# More annotations of the pods, except that of `helm test`.
podAnnotations: {}
# Security context of the pods. The default satisfies the *restricted* Pod Security Standard. On OpenShift, set
# `runAsUser` and `runAsGroup` to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  seccompProfile: {type: RuntimeDefault}
# More volumes of nodes and lookup daemons.
extraVolumes: []
# Where to mount them.
extraVolumeMounts: []

## Any object

# Fields that replace those of an object, such as `{Deployment/lookupd: {spec: {minReadySeconds: 10}}}`. null removes a
# field, or a whole object.
merge: {}
# Changes to lists, as a JSON Patch: `{Service/node: [{op: add, path: /spec/ports/-, value: {name: tls, port: 443,
# targetPort: nats}}]}`.
patch: {}

## Others

# Labels of all objects.
labels: {}
# More manifests to install. They may contain templates.
extraObjects: []
# Replaces the namespace of the release.
namespaceOverride: ""
# Replaces `natter`, or the alias of the chart, in names and labels. Set it only at the installation.
nameOverride: ""
# Replaces the first part of the names of all objects.
fullnameOverride: ""
# Domain of the Kubernetes cluster, for certificates.
clusterDomain: cluster.local