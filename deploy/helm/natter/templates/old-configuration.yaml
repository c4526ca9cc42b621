{{/* Helm deletes the objects that an upgrade no longer contains. But pods of an earlier template still need their
     configuration, and so do the pods that replace them during the update. So the release keeps these objects
     unchanged, until an upgrade finds no pod that uses them. */}}
{{- include "natter.restoreDefaults" . }}
{{- include "natter.findPods" . }}
{{- $pattern := printf "^%s-(node|lookupd|access)-[0-9a-f]{10}$" (include "natter.name" . | regexQuoteMeta) }}
{{- $seen := list (include "natter.accessSecretName" .) }}
{{- range list "node" "lookupd" }}{{ $seen = append $seen (include "natter.configMapName" (dict "root" $ "component" .)) }}{{ end }}
{{- range $pod := get . "natter.pods" | default list }}
{{- range $pod.spec.volumes }}
{{- $name := (.secret).secretName | default (.configMap).name | default "" }}
{{- if and (regexMatch $pattern $name) (not (has $name $seen)) }}
{{- $seen = append $seen $name }}
{{- $object := lookup "v1" (empty .secret | ternary "ConfigMap" "Secret") $pod.metadata.namespace $name }}
{{- /* A Secret of the user may have such a name, too. */}}
{{- if dig "metadata" "labels" "helm.sh/chart" "" $object | hasPrefix (printf "%s-" $.Chart.Name) }}
---
apiVersion: v1
kind: {{ $object.kind }}
metadata:
  {{- pick $object.metadata "name" "namespace" "labels" "annotations" | toYaml | nindent 2 }}
{{- if .secret }}
type: Opaque
stringData:
  {{- range $key, $value := $object.data }}
  {{ $key }}: {{ b64dec $value | toJson }}
  {{- end }}
{{- else }}
data:
  {{- toYaml $object.data | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
