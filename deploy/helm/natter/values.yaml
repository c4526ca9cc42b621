#! The comment above a value is its description in README.md: run deploy/helm/generate after a change.

## Nodes

# Number of nodes. Nothing else has to change when you scale.
replicas: 3
# natter-node options in YAML: see docs/reference/options.md. `authorization` and `accounts` are stored in a Secret, and
# the rest in a ConfigMap. Write `<< $NAME >>` to use a variable from `env`. `include` loads additional options from a
# file in `extraVolumes`. Quote keys that look like numbers, such as the account `007`.
config: {}
# When Jobs validate the configuration before Helm applies it, and wait for the reload afterwards: `upgrade`, `never`,
# or `always` for Argo CD, which cannot distinguish upgrades from installations.
checkConfig: upgrade
# Existing Secret with the keys `NATS_USER` and `NATS_PASSWORD`, for a user that may do everything. If empty, a new
# release without another login generates one. The values must not contain single quotes.
clientSecret: ""
# Generate no password, so that anybody who reaches a port can connect if there is no other login.
anonymousClients: false
# Existing Secret with the key `access.conf`, which contains `authorization` or `accounts`. Use it to keep users out of
# your values.
accessSecret: ""
# Existing Secret with the key `operator.conf`, for operator mode. It contains `operator`, `system_account`, `resolver`
# and `resolver_preload`, as `nsc generate config` writes them.
operatorSecret: ""
# Maximum time in seconds for a terminating node to drain its clients to the other nodes.
drainSeconds: 25
# Availability zone of the nodes. If empty, Kubernetes 1.35 and later gives each node the zone of its machine.
zone: ""
# Additional environment variables of the nodes, for `config`.
env: []
# ConfigMaps and Secrets with additional variables, such as `[{secretRef: {name: shop}}]`.
envFrom: []
# CPU and memory per node. A node uses at most 3/4 of the memory limit for messages and connections. Without a memory
# request, Kubernetes reserves the limit.
resources:
  requests: {cpu: 250m}
  limits: {memory: 512Mi}

autoscaling:
  # Scale the nodes with a HorizontalPodAutoscaler. `replicas` is then ignored.
  enabled: false
  # Minimum number of nodes.
  minReplicas: 3
  # Maximum number of nodes.
  maxReplicas: 9
  # Target CPU utilization, as a percentage of the request. 0 disables this target.
  cpuPercent: 70
  # Target number of clients per node. 0 disables this target. Requires the metric `natter_connections` in the custom
  # metrics API, for example from prometheus-adapter.
  connectionsPerNode: 0

## Pod authentication

serviceAccounts:
  # Authenticate pods with ServiceAccount tokens for the audience `natter`, and allow them the subjects `NAMESPACE.>`.
  # Their clients must use the inbox prefix `_REPLY.NAMESPACE`.
  enabled: false
  # Keep a connection open after its token expires, even if the token was stolen. `false` disconnects each pod once per
  # hour, from which nats-py does not recover.
  checkOnlyAtLogin: true
  # Maximum number of subscriptions per node, shared by all pods of a ServiceAccount. -1: no limit.
  maxSubscriptions: 50000
  # Maximum length of a pod's subjects and queue groups, which must also be printable UTF-8. -1: no restriction.
  maxSubjectBytes: 512
  # Account of the pods, from `config.accounts` or `accessSecret`. Empty: the global one.
  account: ""
  # Additional subjects and service names per ServiceAccount, such as
  # `{web/front: {publish: [billing.ask], subscribe: [news.>], services: [www]}}`. To allow a queue group, name it in
  # `subscribe`, as in `billing.jobs workers`.
  grants: {}

## Cluster

# Name of the cluster. The default is the name of the release. Required with `leafnodes.remotes`: it has to differ from
# the names of the hub and its other leaf nodes.
clusterName: ""
# Existing Secret with the keys `cluster-password`, for nodes and lookup daemons, and `operator-password`, for the
# daemons' HTTP API. If empty, the first installation generates one. Required if Helm cannot query Kubernetes, as with
# Argo CD. The operator's password must not contain single quotes.
existingSecret: ""

lookupd:
  # Number of lookup daemons.
  replicas: 2
  # natter-lookupd options in YAML: see docs/reference/lookupd-options.md.
  config: {}
  # Additional environment variables of the lookup daemons, for `lookupd.config`.
  env: []
  # ConfigMaps and Secrets with additional variables.
  envFrom: []
  # CPU and memory per lookup daemon.
  resources:
    requests: {cpu: 50m}
    limits: {memory: 256Mi}

## External access

external:
  # `LoadBalancer` or `NodePort`: create another Service, for clients outside the Kubernetes cluster.
  type: ""
  # Ports to expose: `nats` for clients, `leafnodes`, `websocket`, `redis`, `mqtt`. Defaults to `[nats]`, except on a
  # hub, where it is required.
  publish: []
  # Ports that this Service or an Ingress may expose without authentication, such as `[websocket]`.
  allowAnonymous: []
  # External host name or address of the Service, for certificates and for the ports that nodes advertise. For a
  # NodePort, it defaults to the addresses of the machines.
  host: ""
  # Load balancer port for `nats`. The other ports keep their internal numbers.
  port: 4222
  # Port on each machine for `nats`, 30000 to 32767. Required for the type `NodePort`.
  nodePort: 0
  # NodePorts for the other ports, such as `{leafnodes: 30742}`.
  nodePorts: {}
  # Annotations of the Service, for the cloud's load balancer.
  annotations: {}
  # Class of the load balancer.
  loadBalancerClass: ""
  # Networks that may connect to the load balancer. Empty: all.
  sourceRanges: []
  # `Local` preserves client IP addresses, but only machines that run a natter node accept connections.
  trafficPolicy: Cluster

websocket:
  # Serve WebSocket on port 8080 of the nodes.
  enabled: false
  # Host name of an Ingress for WebSocket clients. Empty: no Ingress.
  host: ""
  # Additional host names of the Ingress.
  hosts: []
  # Paths to route to the nodes. To share the host with your application, use
  # `[/natter.js, /subscribe, /publish, /request, /count]`.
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
  # Let MQTT clients connect to port 1883 of the nodes. With `tls.clients`, the port requires TLS. For MQTT over
  # WebSocket, also set `websocket.enabled` and `config.websocket.mqtt`.
  enabled: false

## Service discovery

dns:
  # Serve DNS for services and nodes from the lookup daemons, on port 53 of a separate Service.
  enabled: false
  # Accounts whose services are visible in DNS, such as `["$G", SHOP]`. DNS has no authentication.
  accounts: []
  # Fixed address of that Service, because CoreDNS forwards only to addresses. Empty: Kubernetes chooses one.
  clusterIP: ""
syncer:
  # Register the endpoints of the Services with the label `natter/register: "true"`. The syncer may read the Services
  # and EndpointSlices of all namespaces.
  enabled: false
  # Number of syncers. The endpoints stay registered while one of them runs.
  replicas: 2
  # Additional service names per namespace, such as `{web: [www]}`. Those in `serviceAccounts.grants` also count.
  grants: {}
  # Secret with the syncer's login, in the format of `testSecret`. Required for any authentication other than
  # `serviceAccounts` and `clientSecret`.
  secretName: ""
  # CPU and memory per syncer.
  resources:
    requests: {cpu: 50m}
    limits: {memory: 128Mi}

## Leaf nodes

leafnodes:
  # Hubs that the nodes connect to as leaf nodes, as in the option `leafnodes.remotes`, such as
  # `[{url: << $HUB_URL >>, account: SHOP}]`.
  remotes: []
  # Port for leaf nodes of other clusters, usually 7422. `external.publish` opens it to the outside. 0: none.
  port: 0
  # Credentials that leaf nodes must present, as in the option `leafnodes.authorization`, such as
  # `{user: site, password: << $SITE_PASSWORD >>}`.
  authorization: {}
  # Existing Secret for `remotes` and `authorization`. Its keys become variables, such as `HUB_URL`, and files in
  # `/etc/natter/leafnodes`.
  secretName: ""

## TLS

tls:
  # cert-manager issuer for the certificates below that have no `secretName`, such as `{name: ca, kind: ClusterIssuer}`.
  issuerRef: {}
  clients:
    # Use TLS for clients.
    enabled: false
    # Existing Secret with `tls.crt` and `tls.key`. `verify`, the toolbox and `helm test` also need `ca.crt`.
    secretName: ""
    # Additional host names for the certificate from cert-manager.
    hosts: []
    # Require client certificates signed by `ca.crt`.
    verify: false
  cluster:
    # Use TLS between nodes and lookup daemons.
    enabled: false
    # Also accept servers without TLS. This is the intermediate step for enabling or disabling TLS on a running release:
    # see docs/reference/helm.md.
    allowNonTLS: false
    # Existing Secret with `tls.crt`, `tls.key` and `ca.crt`. The certificate has to contain the name of the lookup
    # daemons' Service.
    secretName: ""
  leafnodes:
    # Use TLS at `leafnodes.port`, and for those of `leafnodes.remotes` that have no `tls` of their own.
    enabled: false
    # Existing Secret. A hub needs `tls.crt` and `tls.key`, and a leaf node `ca.crt`. With `verify`, both need all.
    secretName: ""
    # Additional host names for the certificate from cert-manager.
    hosts: []
    # Use mutual TLS: a hub requires certificates signed by `ca.crt`, and a leaf node presents its certificate.
    verify: false

## Network policies

networkPolicy:
  # Restrict ingress to each port, and the nodes' egress. Requires a network plugin that supports NetworkPolicies.
  enabled: true
  # Namespaces, such as `[shop, web]`, or NetworkPolicy peers that may connect as clients or leaf nodes. Empty: only
  # natter's namespace, except that `serviceAccounts` then opens port 4222 to all pods.
  clients: []
  # Additional sources for the ports that `external` or an Ingress exposes, such as `[{ipBlock: {cidr: 0.0.0.0/0}}]`. If
  # this list and `clients` are both empty, anybody may connect to these ports.
  published: []
  # Sources for the monitoring ports, usually the namespace of your Prometheus. Empty: none.
  monitoring: []
  # Sources for service discovery over HTTP. They can reach port 4161 of the lookup daemons, but not `/connz`.
  discovery: []
  # Sources for other cluster members, such as nats-servers. Nodes may also connect to their port 6222.
  cluster: []
  # Sources for DNS queries: the namespaces of CoreDNS and of load balancers. natter's namespace is always allowed.
  dns: [kube-system]
  # Additional `egress` rules for the nodes and the syncer.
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
    # Scrape interval.
    interval: 30s
  alerts:
    # Create a PrometheusRule with the alerts of docs/reference/alerts.md.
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
  # Image tag. Defaults to the chart's `appVersion`.
  tag: ""
  # Digest of the image, such as `sha256:...`. It replaces the tag.
  digest: ""
  # `Always`, `IfNotPresent` or `Never`.
  pullPolicy: IfNotPresent
cliImage:
  # CLI image for the syncer, the toolbox and `helm test`. Defaults to `image.repository` with the suffix `-cli`.
  repository: ""
  # Tag of the CLI image. Defaults to `image.tag`.
  tag: ""
  # Digest of this image.
  digest: ""
global:
  image:
    # Registry of all images whose `repository` has none.
    registry: ""
    # Names of pull secrets to use in addition to `imagePullSecrets`.
    pullSecretNames: []
  # Labels of all objects, in addition to `labels`.
  labels: {}
# Secrets with registry credentials, such as `[{name: registry}]`.
imagePullSecrets: []

## Tools

# Run a pod with the CLI and the operator's credentials: `kubectl exec deployment/shop-natter-toolbox -- /natter nodes`.
toolbox: false
# Secret with the environment variables NATS_USER and NATS_PASSWORD, or NATS_TOKEN, for the toolbox and `helm test`.
# With `operatorSecret`, it contains the file `user.creds` instead. Required for any authentication other than
# `serviceAccounts` and `clientSecret`.
testSecret: ""

## Pods

podDisruptionBudget:
  # Number of nodes, and of lookup daemons, that may be unavailable while machines are drained.
  # `merge: {PodDisruptionBudget/node: null}` removes this limit.
  maxUnavailable: 1
# Spread of nodes and lookup daemons over machines. The default spreads them over zones and hosts as evenly as possible.
# `[]`: none. Entries without a `labelSelector` get that of the pods.
topologySpreadConstraints: null
# Machines that the pods may use, by label.
nodeSelector: {}
# Taints that the pods tolerate.
tolerations: []
# Affinity of the pods. Jobs, the syncer, the toolbox and `helm test` get only `nodeAffinity`.
affinity: {}
# Priority class of the pods.
priorityClassName: ""
serviceAccount:
  # Create a ServiceAccount for the pods of natter. They get its token only with `serviceAccounts`.
  create: false
  # Name of the new or existing ServiceAccount. Empty: the name of the nodes with `create`, and otherwise `default`.
  name: ""
  # Annotations of the ServiceAccount.
  annotations: {}
# Additional labels of the pods.
podLabels: {}
# Additional annotations of the pods, except that of `helm test`.
podAnnotations: {}
# Security context of the pods. The default satisfies the *restricted* Pod Security Standard. On OpenShift, set
# `runAsUser` and `runAsGroup` to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  seccompProfile: {type: RuntimeDefault}
# Additional volumes of nodes and lookup daemons.
extraVolumes: []
# Mounts for `extraVolumes`.
extraVolumeMounts: []

## Manifest overrides

# Fields that replace those of an object, such as `{Deployment/lookupd: {spec: {minReadySeconds: 10}}}`. null removes a
# field, or a whole object.
merge: {}
# Changes to lists, as a JSON Patch: `{Service/node: [{op: add, path: /spec/ports/-, value: {name: tls, port: 443,
# targetPort: nats}}]}`.
patch: {}

## Miscellaneous

# Labels of all objects.
labels: {}
# Additional manifests to install. They may contain templates.
extraObjects: []
# Replaces the namespace of the release.
namespaceOverride: ""
# Replaces `natter`, or the alias of the chart, in names and labels. Set it only at the installation.
nameOverride: ""
# Replaces the name prefix of all objects.
fullnameOverride: ""
# Domain of the Kubernetes cluster, for certificates.
clusterDomain: cluster.local