# Rendered from the chart by deploy/helm/generate, with values.yaml in this directory.
# README.md explains how to use it.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  namespace: "natter"
  name: natter-node
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: natter
      app.kubernetes.io/instance: natter
      app.kubernetes.io/component: node
  policyTypes: [Ingress, Egress]
  ingress:
    # Clients, and leaf nodes of other clusters.
    - ports:
        - {port: 4222, protocol: TCP}
      from:
        - podSelector: {} # this namespace
    # Other nodes.
    - ports:
        - port: 6222
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: natter
              app.kubernetes.io/instance: natter
              app.kubernetes.io/component: node
  egress:
    # Host names. DNS servers of OpenShift listen on port 5353.
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
    - ports:
        - port: 6222
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: natter
              app.kubernetes.io/instance: natter
              app.kubernetes.io/component: node
    - ports:
        - port: 4160
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: natter
              app.kubernetes.io/instance: natter
              app.kubernetes.io/component: lookupd
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  namespace: "natter"
  name: natter-lookupd
  labels:
    app.kubernetes.io/component: lookupd
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: natter
      app.kubernetes.io/instance: natter
      app.kubernetes.io/component: lookupd
  policyTypes: [Ingress, Egress]
  ingress:
    # Nodes.
    - ports:
        - port: 4160
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: natter
              app.kubernetes.io/instance: natter
              app.kubernetes.io/component: node
  egress:
    # Host names. DNS servers of OpenShift listen on port 5353.
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        - {port: 5353, protocol: UDP}
        - {port: 5353, protocol: TCP}
    - ports:
        - port: 4222
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: natter
              app.kubernetes.io/instance: natter
              app.kubernetes.io/component: node
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  namespace: "natter"
  name: natter-node
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: natter
      app.kubernetes.io/instance: natter
      app.kubernetes.io/component: node
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  namespace: "natter"
  name: natter-lookupd
  labels:
    app.kubernetes.io/component: lookupd
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: natter
      app.kubernetes.io/instance: natter
      app.kubernetes.io/component: lookupd
---
# Users and accounts.
apiVersion: v1
kind: Secret
metadata:
  namespace: "natter"
  name: natter-access-c51358d8a0
  labels:
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # old pods need it until the update is complete
type: Opaque
stringData:
  access.conf: |
    # authorization and accounts of the nodes
    authorization: {
      users: [{
        password: $CLIENT_PASSWORD
        user: $CLIENT_USER
      }]
    }
---
apiVersion: v1
kind: ConfigMap
metadata:
  namespace: "natter"
  name: natter-node-c51358d8a0
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # old pods need it until the update is complete
data:
  node.conf: |
    cluster: {
      advertise: $POD_IP
      authorization: {
        password_file: "/etc/natter/passwords/cluster"
        user: "natter"
      }
      name: "natter"
      no_advertise: true
      port: 6222
      routes: ["nats-route://natter-nodes:6222"]
    }
    drain_timeout: "25s"
    http_port: 8222
    lookupd: ["natter-lookupd:4160"]
    port: 4222
    reload_on_change: true
    server_name: $POD_NAME
    include "../access/access.conf"
---
apiVersion: v1
kind: ConfigMap
metadata:
  namespace: "natter"
  name: natter-lookupd-86e9bac948
  labels:
    app.kubernetes.io/component: lookupd
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # old pods need it until the update is complete
data:
  lookupd.conf: |
    client_advertise: "natter.natter.svc:4222"
    cluster: {
      authorization: {
        password_file: "/etc/natter/passwords/cluster"
        user: "natter"
      }
      name: "natter"
    }
    drain_timeout: "5s"
    http: {
      allowed_hosts: ["natter-api.natter", "natter-lookupd.natter", "natter-api.natter.svc.cluster.local"]
      host: "0.0.0.0"
      no_tls: true
      port: 4161
      public_discovery: true
      users: [{
        password: $OPERATOR_PASSWORD
        role: "operator"
        user: "operator"
      }]
    }
    port: 4160
    reload_on_change: true
    server_name: $POD_NAME
---
# The chart compares the next revision with this.
apiVersion: v1
kind: ConfigMap
metadata:
  namespace: "natter"
  name: natter-deployed
  labels:
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
data:
  cluster: "clusterName=natter,tls.cluster=off"
  clients: authenticated
---
# For clients: any node.
apiVersion: v1
kind: Service
metadata:
  namespace: "natter"
  name: natter
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
  annotations:
    config.linkerd.io/opaque-ports: "4222"
spec:
  selector:
    app.kubernetes.io/name: natter
    app.kubernetes.io/instance: natter
    app.kubernetes.io/component: node
  ports:
    - {name: nats, port: 4222, targetPort: nats, protocol: TCP, appProtocol: tcp}
---
# For applications and KEDA: the HTTP API of the lookup daemons that are ready.
apiVersion: v1
kind: Service
metadata:
  namespace: "natter"
  name: natter-api
  labels:
    app.kubernetes.io/component: lookupd
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
spec:
  selector:
    app.kubernetes.io/name: natter
    app.kubernetes.io/instance: natter
    app.kubernetes.io/component: lookupd
  ports:
    - {name: http, port: 4161, targetPort: http, appProtocol: http}
---
# For nodes: the addresses of all lookup daemons. Nodes register even with a daemon that is not ready yet.
apiVersion: v1
kind: Service
metadata:
  namespace: "natter"
  name: natter-lookupd
  labels:
    app.kubernetes.io/component: lookupd
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
  annotations:
    config.linkerd.io/opaque-ports: "4160"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: natter
    app.kubernetes.io/instance: natter
    app.kubernetes.io/component: lookupd
  ports:
    - {name: cluster, port: 4160, targetPort: cluster, appProtocol: tcp}
    - {name: http, port: 4161, targetPort: http, appProtocol: http}
---
# For nodes: the addresses of all nodes, also while they are not ready. Otherwise the first ones could not find each
# other.
apiVersion: v1
kind: Service
metadata:
  namespace: "natter"
  name: natter-nodes
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
  annotations:
    config.linkerd.io/opaque-ports: "6222"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: natter
    app.kubernetes.io/instance: natter
    app.kubernetes.io/component: node
  ports:
    - {name: cluster, port: 6222, targetPort: cluster, appProtocol: tcp}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: "natter"
  name: natter-lookupd
  labels:
    app.kubernetes.io/component: lookupd
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  # A new daemon becomes unready again if nodes find it late, and cannot authenticate. DNS may delay them.
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: natter
      app.kubernetes.io/instance: natter
      app.kubernetes.io/component: lookupd
  template:
    metadata:
      labels:
        app.kubernetes.io/name: natter
        app.kubernetes.io/instance: natter
        app.kubernetes.io/component: lookupd
      annotations:
        natter/chart: natter
        natter/restart-options: "21e03cf86a631271"
        config.linkerd.io/opaque-ports: "4160"
    spec:
      terminationGracePeriodSeconds: 20
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: lookupd
              app.kubernetes.io/instance: natter
              app.kubernetes.io/name: natter
          matchLabelKeys:
          - pod-template-hash
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: lookupd
              app.kubernetes.io/instance: natter
              app.kubernetes.io/name: natter
          matchLabelKeys:
          - pod-template-hash
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
      volumes:
        - name: configuration
          configMap: {name: natter-lookupd-86e9bac948}
        - name: passwords
          secret:
            secretName: natter-passwords
            items: [{key: cluster-password, path: cluster}]
      initContainers:
        - name: check-configuration
          args: [-t, -c, /etc/natter/configuration/lookupd.conf]
          image: natter:1.2.0
          imagePullPolicy: IfNotPresent
          command: [/natter-lookupd]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: OPERATOR_PASSWORD_TEXT
              valueFrom: {secretKeyRef: {name: natter-passwords, key: operator-password}}
            - name: OPERATOR_PASSWORD
              value: "'$(OPERATOR_PASSWORD_TEXT)'"
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/natter/configuration, readOnly: true}
            - {name: passwords, mountPath: /etc/natter/passwords, readOnly: true}
      containers:
        - name: lookupd
          args: [-c, /etc/natter/configuration/lookupd.conf]
          ports:
            - {name: cluster, containerPort: 4160}
            - {name: http, containerPort: 4161}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 1
          # Nodes resolve the name of the daemons every ten seconds. Until then, a new daemon has incomplete answers.
          readinessProbe:
            initialDelaySeconds: 15
            httpGet: {path: "/readyz?await_nodes", port: http}
            periodSeconds: 2
            timeoutSeconds: 5
          image: natter:1.2.0
          imagePullPolicy: IfNotPresent
          command: [/natter-lookupd]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: OPERATOR_PASSWORD_TEXT
              valueFrom: {secretKeyRef: {name: natter-passwords, key: operator-password}}
            - name: OPERATOR_PASSWORD
              value: "'$(OPERATOR_PASSWORD_TEXT)'"
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/natter/configuration, readOnly: true}
            - {name: passwords, mountPath: /etc/natter/passwords, readOnly: true}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  namespace: "natter"
  name: natter
  labels:
    app.kubernetes.io/component: node
    app.kubernetes.io/instance: natter
    app.kubernetes.io/name: natter
    app.kubernetes.io/version: 1.2.0
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  # Services need a moment to find a new node before the next one stops.
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: natter
      app.kubernetes.io/instance: natter
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: natter
        app.kubernetes.io/instance: natter
        app.kubernetes.io/component: node
        natter/service-accounts: disabled
      annotations:
        natter/chart: natter
        natter/restart-options: "b8f3d8f29ab15591"
        config.linkerd.io/opaque-ports: 4222,6222
    spec:
      # After drain_timeout, the node may need nine seconds to send what is pending.
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: node
              app.kubernetes.io/instance: natter
              app.kubernetes.io/name: natter
          matchLabelKeys:
          - pod-template-hash
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: node
              app.kubernetes.io/instance: natter
              app.kubernetes.io/name: natter
          matchLabelKeys:
          - pod-template-hash
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
      volumes:
        - name: configuration
          configMap: {name: natter-node-c51358d8a0}
        - name: passwords
          secret:
            secretName: natter-passwords
            items: [{key: cluster-password, path: cluster}]
        - name: access
          secret: {secretName: natter-access-c51358d8a0}
      initContainers:
        - name: check-configuration
          args: [-t, -c, /etc/natter/configuration/node.conf]
          image: natter:1.2.0
          imagePullPolicy: IfNotPresent
          command: [/natter-node]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: CLIENT_USER_TEXT
              valueFrom: {secretKeyRef: {name: natter-client, key: NATS_USER}}
            - name: CLIENT_USER
              value: "'$(CLIENT_USER_TEXT)'"
            - name: CLIENT_PASSWORD_TEXT
              valueFrom: {secretKeyRef: {name: natter-client, key: NATS_PASSWORD}}
            - name: CLIENT_PASSWORD
              value: "'$(CLIENT_PASSWORD_TEXT)'"
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 250m
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/natter/configuration, readOnly: true}
            - {name: passwords, mountPath: /etc/natter/passwords, readOnly: true}
            - {name: access, mountPath: /etc/natter/access, readOnly: true}
      containers:
        - name: node
          args: [-c, /etc/natter/configuration/node.conf]
          ports:
            - {name: nats, containerPort: 4222, protocol: TCP}
            - {name: cluster, containerPort: 6222}
            - {name: monitoring, containerPort: 8222}
          startupProbe:
            httpGet: {path: /startupz, port: monitoring}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: monitoring}
            # It fails after 12 silent seconds. A busy node with a tenth of a CPU can need almost 3 s for an answer.
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 4
            # A hung node cannot drain, and its clients wait until it is killed.
            terminationGracePeriodSeconds: 1
          readinessProbe:
            httpGet: {path: /readyz, port: monitoring}
            periodSeconds: 2
            timeoutSeconds: 5
          image: natter:1.2.0
          imagePullPolicy: IfNotPresent
          command: [/natter-node]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: CLIENT_USER_TEXT
              valueFrom: {secretKeyRef: {name: natter-client, key: NATS_USER}}
            - name: CLIENT_USER
              value: "'$(CLIENT_USER_TEXT)'"
            - name: CLIENT_PASSWORD_TEXT
              valueFrom: {secretKeyRef: {name: natter-client, key: NATS_PASSWORD}}
            - name: CLIENT_PASSWORD
              value: "'$(CLIENT_PASSWORD_TEXT)'"
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 250m
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: configuration, mountPath: /etc/natter/configuration, readOnly: true}
            - {name: passwords, mountPath: /etc/natter/passwords, readOnly: true}
            - {name: access, mountPath: /etc/natter/access, readOnly: true}
