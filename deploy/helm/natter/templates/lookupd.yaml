{{- define "natter.lookupd" }}
{{- $args := dict "root" . "component" "lookupd" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "natter.name" . }}-lookupd
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
spec:
  replicas: {{ .Values.lookupd.replicas }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  # A new daemon becomes unready again if nodes find it late, and cannot authenticate. DNS may delay them.
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "natter.selector" $args | nindent 6 }}
  template:
    metadata:
      {{- include "natter.podMetadata" $args | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 20
      {{- include "natter.podSpec" $args | nindent 6 }}
      containers:
        - name: lookupd
          args: [-c, /etc/natter/configuration/lookupd.conf]
          ports:
            - {name: cluster, containerPort: 4160}
            - {name: http, containerPort: 4161}
            {{- if .Values.dns.enabled }}
            - {name: dns, containerPort: 4163, protocol: UDP}
            - {name: dns-tcp, containerPort: 4163, protocol: TCP}
            {{- end }}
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
          {{- include "natter.container" $args | nindent 10 }}
{{- end }}
{{- include "natter.objects" (list . "natter.lookupd") }}
