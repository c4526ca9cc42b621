{{/* Parts that the pods with the command line share: that of `helm test`, and the toolbox. */}}

{{- define "natter.cliPodSpec" -}}
{{ include "natter.anyPodSpec" . }}
{{- with .Values.affinity.nodeAffinity }}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
{{- if .Values.tls.clients.enabled }}
volumes:
  - name: ca
    secret:
      secretName: {{ include "natter.certificateSecretName" (dict "root" . "for" "clients") }}
      items: [{key: ca.crt, path: ca.crt}]
{{- end }}
{{- end }}

{{/* The variables come last, so that a template can add some. */}}
{{- define "natter.cliContainer" -}}
image: {{ include "natter.cliImage" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
command: [/natter]
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources:
  requests: {cpu: 10m, memory: 32Mi}
  limits: {memory: 32Mi}
{{- with .Values.testSecret }}
envFrom:
  - secretRef: {name: {{ . }}}
{{- end }}
{{- if .Values.tls.clients.enabled }}
volumeMounts:
  - {name: ca, mountPath: /etc/natter, readOnly: true}
{{- end }}
env:
  - name: POD_ID
    valueFrom: {fieldRef: {fieldPath: metadata.uid}}
  - name: NATS_URL
    value: {{ .Values.tls.clients.enabled | ternary "tls" "nats" }}://{{ include "natter.name" . }}.{{ include "natter.namespace" . }}:4222
  {{- if .Values.tls.clients.enabled }}
  - {name: NATS_CA, value: /etc/natter/ca.crt}
  {{- end }}
{{- end }}
