# OpenShift chooses the user.
podSecurityContext: {runAsUser: null, runAsGroup: null}
topologySpreadConstraints: []
networkPolicy: {enabled: false}
monitoring: {annotations: true}
websocket: {enabled: true, host: ws.example.org}
external: {allowAnonymous: [websocket]}
extraObjects:
  - apiVersion: v1
    kind: ConfigMap
    metadata: {name: "{{ .Release.Name }}-extra"}
    data: {cluster: "{{ .Values.clusterDomain }}"}
