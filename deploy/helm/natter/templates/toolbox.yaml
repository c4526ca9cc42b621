{{- define "natter.toolbox" }}
{{- if .Values.toolbox }}
{{- $name := include "natter.name" . }}
{{- $args := dict "root" . "component" "toolbox" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-toolbox
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "natter.selector" $args | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "natter.selector" $args | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "natter.cliPodSpec" . | nindent 6 }}
      containers:
        # It prints changes of services. `kubectl exec` runs other commands beside it.
        - name: natter
          args: [service, list, --watch]
          {{- include "natter.cliContainer" . | nindent 10 }}
            - {name: NATTER_LOOKUPD, value: "http://{{ $name }}-lookupd:4161"}
            - {name: NATTER_LOOKUPD_USER, value: operator}
            - name: NATTER_LOOKUPD_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ include "natter.secretName" . }}, key: operator-password}}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.toolbox") }}
