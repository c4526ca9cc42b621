{{- define "natter.scaling" }}
{{- $name := include "natter.name" . }}
{{- range $component := list "node" "lookupd" }}
{{- $args := dict "root" $ "component" $component }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-{{ $component }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
spec:
  maxUnavailable: {{ $.Values.podDisruptionBudget.maxUnavailable }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "natter.selector" $args | nindent 6 }}
{{- end }}
{{- with .Values.autoscaling }}
{{- if .enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" (dict "root" $ "component" "node") | nindent 4 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ include "natter.nodeKind" $ }}, name: {{ $name }}}
  minReplicas: {{ .minReplicas }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
    {{- with .cpuPercent }}
    - type: ContainerResource
      containerResource:
        container: node
        name: cpu
        target: {type: Utilization, averageUtilization: {{ . }}}
    {{- end }}
    {{- with .connectionsPerNode }}
    - type: Pods
      pods:
        metric: {name: natter_connections}
        target: {type: AverageValue, averageValue: {{ . | quote }}}
    {{- end }}
  # Each node that goes makes its clients reconnect: remove one at a time, and only after ten quiet minutes.
  behavior:
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{type: Pods, value: 1, periodSeconds: 120}]
{{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.scaling") }}
