# Three nats-servers for streams.test.js. Do not deploy them: without logins, they open all subjects to every pod.
apiVersion: v1
kind: Service
metadata: {name: streams}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the servers need each other to become ready
  selector: {app: streams}
  ports: [{name: cluster, port: 6222}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: streams}
spec:
  serviceName: streams
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: streams}}
  template:
    metadata: {labels: {app: streams}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: streams}}}
      containers:
        - name: nats-server
          image: nats:2-alpine
          # For accounts, add a file: --config. Flags override it.
          args:
            - --name=$(POD_NAME)
            - --jetstream
            - --store_dir=/data
            - --http_port=8222
            - --cluster_name=shop
            - --cluster=nats://natter:$(CLUSTER_PASSWORD)@0.0.0.0:6222
            - --routes=nats://natter:$(CLUSTER_PASSWORD)@streams-0.streams:6222,nats://natter:$(CLUSTER_PASSWORD)@streams-1.streams:6222,nats://natter:$(CLUSTER_PASSWORD)@streams-2.streams:6222
            - --no_advertise # clients stay at the natter nodes
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: CLUSTER_PASSWORD, valueFrom: {secretKeyRef: {name: shop-natter-passwords, key: cluster-password}}}
          readinessProbe: {httpGet: {path: "/healthz?js-server-only=true", port: 8222}}
          resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {memory: 512Mi}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
---
# Streams need two of the three.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: streams}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: streams}}
