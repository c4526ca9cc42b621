{{/* Parts that the pods with the CLI share: that of `helm test`, and the toolbox. */}}

{{- define "natter.cliHasCreds" -}}
{{- if empty .Values.testSecret | ternary .Values.serviceAccounts.enabled .Values.operatorSecret }}true{{ end -}}
{{- end }}

{{- define "natter.cliPodSpec" -}}
{{ include "natter.anyPodSpec" . }}
{{- with .Values.affinity.nodeAffinity }}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
{{- if or .Values.tls.clients.enabled (include "natter.cliHasCreds" .) }}
volumes:
{{- end }}
{{- if include "natter.cliHasCreds" . }}
  - name: creds
    {{- with .Values.testSecret }}
    secret: {secretName: {{ . }}}
    {{- else }}
    projected: {sources: [{serviceAccountToken: {audience: natter, path: user.creds}}]}
    {{- end }}
{{- end }}
{{- if .Values.tls.clients.enabled }}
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
{{- if not (include "natter.cliHasCreds" .) }}
{{- with .Values.testSecret | default (include "natter.clientSecret" .) }}
envFrom:
  - secretRef: {name: {{ . }}}
{{- end }}
{{- end }}
{{- if or .Values.tls.clients.enabled (include "natter.cliHasCreds" .) }}
volumeMounts:
{{- end }}
{{- if include "natter.cliHasCreds" . }}
  - {name: creds, mountPath: /etc/natter-user, readOnly: true}
{{- end }}
{{- if .Values.tls.clients.enabled }}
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
  {{- if include "natter.cliHasCreds" . }}
  - {name: {{ empty .Values.testSecret | ternary "NATS_TOKEN_FILE" "NATS_CREDS" }}, value: /etc/natter-user/user.creds}
  {{- end }}
{{- end }}
