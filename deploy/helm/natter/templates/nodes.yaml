{{- define "natter.nodes" }}
{{- $args := dict "root" . "component" "node" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "natter.name" . }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- else }}
  {{- with lookup "apps/v1" (include "natter.nodeKind" .) (include "natter.namespace" .) (include "natter.name" .) }}
  # The number that the autoscaler has chosen. Without it, Kubernetes would start again with one node.
  replicas: {{ .spec.replicas }}
  {{- else }}
  {{- if lookup "apps/v1" "Deployment" (include "natter.namespace" .) "" }}{{/* false in `helm template` */}}
  # Without it, a rollback to this revision would leave one node.
  replicas: {{ .Values.autoscaling.minReplicas }}
  {{- end }}
  {{- end }}
  {{- end }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  # Services need a moment to find a new node before the next one stops.
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "natter.selector" $args | nindent 6 }}
  template:
    metadata:
      {{- include "natter.podMetadata" $args | nindent 6 }}
    spec:
      # After drain_timeout, the node may need nine seconds to send what is pending.
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 20 }}
      {{- include "natter.podSpec" $args | nindent 6 }}
      containers:
        - name: node
          args: [-c, /etc/natter/configuration/node.conf]
          ports:
            {{- range include "natter.ports" . | fromYamlArray }}
            - {name: {{ .name }}, containerPort: {{ .port }}, protocol: {{ .protocol }}}
            {{- end }}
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
          {{- include "natter.container" $args | nindent 10 }}
{{- end }}
{{- include "natter.objects" (list . "natter.nodes") }}

{{/* `merge` can turn the nodes into a StatefulSet. Takes $. */}}
{{- define "natter.nodeKind" -}}
{{ (get .Values.merge "Deployment/node" | default dict).kind | default "Deployment" }}
{{- end }}
