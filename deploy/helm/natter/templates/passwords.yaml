{{- define "natter.passwords" }}
{{- $namespace := include "natter.namespace" . }}
{{- $name := include "natter.secretName" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" $namespace $name)) }}
{{- if not (lookup "v1" "Secret" $namespace "") }}{{/* Kubernetes returns a list, even an empty one */}}
{{- fail "existingSecret: name a Secret with the keys cluster-password and operator-password. The chart generates them only if Helm can look up the existing Secret: not in Argo CD, and not with `helm template` or `--dry-run=client`" }}
{{- end }}
{{- include "natter.checkUnused" (list . $name) }}
# A hook, so that only the first installation creates it. Upgrades, rollbacks and an uninstallation leave it alone.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" (dict "root" .) | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-10"
type: Opaque
stringData:
  cluster-password: {{ randAlphaNum 32 | quote }}
  operator-password: {{ randAlphaNum 32 | quote }}
{{- end }}
{{- with include "natter.newClientSecret" . }}
{{- include "natter.checkUnused" (list $ .) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  labels:
    {{- include "natter.labels" (dict "root" $) | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-10"
type: Opaque
stringData:
  NATS_USER: client
  NATS_PASSWORD: {{ randAlphaNum 32 | quote }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.passwords") }}
