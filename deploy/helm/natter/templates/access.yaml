{{- define "natter.access" }}
{{- if not .Values.accessSecret }}
# Users and accounts.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "natter.accessSecretName" . }}
  labels:
    {{- include "natter.labels" (dict "root" .) | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # old pods need it until the update is complete
type: Opaque
stringData:
  access.conf: |
    # authorization and accounts of the nodes
    {{- $blocks := pick .Values.config "authorization" "accounts" | deepCopy }}
    {{- /* To the nodes, an empty list admits nobody. In the values, it has always meant that there are no users. */}}
    {{- range $block := append (kindIs "map" $blocks.accounts | ternary $blocks.accounts dict | values) $blocks.authorization }}
    {{- if and (kindIs "map" $block) (empty $block.users) }}{{ $_ := unset $block "users" }}{{ end }}
    {{- end }}
    {{- if include "natter.clientSecret" . }}
    {{- $block := $blocks.authorization | default dict }}
    {{- $user := dict "user" "<< $CLIENT_USER >>" "password" "<< $CLIENT_PASSWORD >>" }}
    {{- $_ := set $blocks "authorization" (set $block "users" (append ($block.users | default list) $user)) }}
    {{- end }}
    {{- $blocks | include "natter.conf" | trimPrefix "\n" | nindent 4 }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.access") }}

{{- define "natter.serviceAccount" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Values.serviceAccount.name | default (include "natter.name" .) }}
  labels: {{ include "natter.labels" (dict "root" .) | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
{{- end }}
{{- if .Values.serviceAccount.create }}{{ include "natter.objects" (list . "natter.serviceAccount") }}{{ end }}

{{/* The option pod_tokens, as YAML. The first entry that fits a token applies, so grants come before that for all pods.
     Microservices need the broadcasts $SRV.*. Lookup daemons send none, so these register nothing.
     Inboxes can be guessed, except those of HTTP requests, so other responses rely on allow_responses. */}}
{{- define "natter.podTokens" -}}
pod_tokens:
{{- $namespace := "{{kubernetes.io.namespace}}" }}
{{- range append (keys .grants | sortAlpha) "" }}
{{- $grant := get $.grants . | default dict }}
{{- $own := list (print $namespace ".>") }}
{{- range concat (list $namespace (print $namespace "_{{kubernetes.io.serviceaccount.name}}")) ($grant.services | default list) }}
{{- $own = concat $own (list (print "$SRV.*." .) (print "$SRV.*." . ".*")) }}
{{- end }}
- kubernetes: /etc/natter/kubernetes
  audience: natter
  {{- with . }}
  require: {sub: "system:serviceaccount:{{ replace "/" ":" . }}"}
  {{- end }}
  account: {{ $.account | default nil | toJson }}
  backends: true
  check_only_at_login: {{ $.checkOnlyAtLogin }}
  limits: {max_subscriptions: {{ int $.maxSubscriptions }}, max_subject: {{ int $.maxSubjectBytes }}}
  permissions:
    publish: {{ concat (list (print "_REPLY." $namespace ".>") "_INBOX.*._http" "$SYS.REQ.LAST_VALUE") $own ($grant.publish | default list) | toJson }}
    subscribe: {{ concat (list (print "_REPLY." $namespace ".>") "$SRV.*" (print $namespace ".> >")) $own ($grant.subscribe | default list) | toJson }}
    allow_responses: {max: -1, expires: 24h}
{{- end }}
{{- end }}
