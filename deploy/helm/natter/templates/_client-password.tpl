{{/* The password of clients that have no other login. It is in a Secret with the variables of the CLI. */}}

{{/* The name of that Secret, or nothing. A release without a login generates it, unless it has admitted anonymous
     clients so far. Takes the root. natter.lacksLogin asks for this name, too, and meanwhile gets none. */}}
{{- define "natter.clientSecret" -}}
{{- if not (hasKey . "natter.clientSecret") -}}
{{- $_ := set . "natter.clientSecret" (.Values.clientSecret | default "") -}}
{{- if and (not .Values.clientSecret) (not .Values.anonymousClients) (include "natter.hasNoLogin" .) -}}
{{- include "natter.findPods" . -}}
{{- $record := lookup "v1" "ConfigMap" (include "natter.namespace" .) (printf "%s-deployed" (include "natter.name" .)) -}}
{{- $hadLogin := eq (dig "data" "clients" "" $record) "authenticated" -}}
{{- if or $hadLogin (not (or $record (get . "natter.pods") .Values.external.allowAnonymous)) -}}
{{- if and .Values.existingSecret (not (hasKey . "natter.pods")) -}}
{{- fail "clientSecret: clients have no login, and the chart generates a password only if Helm can query Kubernetes: not in Argo CD, and not with `helm template` or `--dry-run=client`. Set clientSecret to a Secret with the keys NATS_USER and NATS_PASSWORD. To keep a release whose clients have no password, set anonymousClients to true" -}}
{{- end -}}
{{- $_ := set . "natter.clientSecret" (printf "%s-client" (include "natter.name" .)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- get . "natter.clientSecret" -}}
{{- end }}

{{/* Whether the values neither give clients a login, nor could hide one. Takes the root. */}}
{{- define "natter.hasNoLogin" -}}
{{- $reason := include "natter.lacksLogin" (dict "root" . "port" (include "natter.port" (list . "nats") | fromYaml)) -}}
{{- $others := pick .Values.config "include" "pod_tokens" "operator" "operators" "trusted" "trusted_keys" | values | compact -}}
{{- if and (has $reason (list "there are no users" "only the system account has users")) (not $others) }}true{{ end -}}
{{- end }}

{{/* The name of the Secret if the chart has yet to create it. Takes the root. */}}
{{- define "natter.newClientSecret" -}}
{{- with include "natter.clientSecret" . -}}
{{- if not (or $.Values.clientSecret (lookup "v1" "Secret" (include "natter.namespace" $) .)) }}{{ . }}{{ end -}}
{{- end -}}
{{- end }}
