{{- define "natter.configuration" }}
{{- range $component := list "node" "lookupd" }}
{{- $args := dict "root" $ "component" $component }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "natter.configMapName" $args }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # old pods need it until the update is complete
data:
  {{ $component }}.conf: |
    {{- if and (eq $component "node") (include "natter.raisesMaxPayload" $) }}
    max_payload: 8mb
    {{- end }}
    {{- include "natter.options" $args | fromYaml | include "natter.conf" | trimPrefix "\n" | nindent 4 }}
    {{- if eq $component "node" }}
    {{- if $.Values.serviceAccounts.enabled }}
    {{- $syncer := dict "grants" (include "natter.syncerGrant" $ | fromYaml) }}
    {{- include "natter.podTokens" (merge (deepCopy $.Values.serviceAccounts) $syncer) | fromYaml | include "natter.conf" | trim | nindent 4 }}
    {{- end }}
    include "../access/access.conf"
    {{- if $.Values.operatorSecret }}
    include "../operator/operator.conf"
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.configuration") }}
