{{/* The configuration files of nodes and lookup daemons, written in the configuration language of NATS. */}}

{{/* Writes a map of options, one on each line. The options of an included file come first, so that the others replace
     them. */}}
{{- define "natter.conf" -}}
{{- with .include }}
include {{ toRawJson . }}
{{- end }}
{{- range $key, $value := omit . "include" }}
{{- if not (kindIs "invalid" $value) }}
{{- /* A size must not have quotes. In other options, 8M may be a name, and 8m a duration. */}}
{{- $isSize := and (kindIs "string" $value) (regexMatch "^max_(memory|control_line|pay|payload|pending|subject)$|_bytes|_size_limit$" $key) (regexMatch "^[0-9]+[kKmMgGtT]?$" $value) }}
{{ regexMatch "^[A-Za-z_]+$" $key | ternary $key (toRawJson $key) }}: {{ $isSize | ternary $value (include "natter.conf.value" $value) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "natter.conf.value" -}}
{{- if kindIs "map" . -}}
{ {{- include "natter.conf" . | trimPrefix "\n" | nindent 2 }}
}
{{- else if kindIs "slice" . -}}
[{{ range $i, $item := . }}{{ if $i }}, {{ end }}{{ include "natter.conf.value" $item }}{{ end }}]
{{- else if not (kindIs "string" .) -}}
{{ toRawJson . }}
{{- else if regexMatch "^<<.*>>$" . -}}
{{ trimPrefix "<<" . | trimSuffix ">>" | trim }}
{{- else if regexMatch "^[0-9]+[kKmMgGtT](i|[iI]?[bB])$" . -}}
{{ . }}
{{- else -}}
{{ toRawJson . }}
{{- end -}}
{{- end }}

{{/* Whether the variable ZONE is set: see natter.environment. */}}
{{- define "natter.knowsZone" -}}
{{- if or .Values.zone (semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version) -}}true{{- end -}}
{{- end }}

{{/* Options that must be the same for nodes and lookup daemons. */}}
{{- define "natter.cluster" -}}
cluster:
  name: {{ .Values.clusterName | default .Release.Name | quote }}
  authorization: {user: natter, password_file: /etc/natter/passwords/cluster}
  {{- if .Values.tls.cluster.enabled }}
  tls:
    cert_file: /etc/natter/tls/cluster/tls.crt
    key_file: /etc/natter/tls/cluster/tls.key
    ca_file: /etc/natter/tls/cluster/ca.crt
  {{- if .Values.tls.cluster.allowNonTLS }}
  allow_non_tls: true
  {{- end }}
  {{- end }}
{{- end }}

{{- define "natter.clientTls" -}}
{{- if .Values.tls.clients.enabled }}
tls:
  cert_file: /etc/natter/tls/clients/tls.crt
  key_file: /etc/natter/tls/clients/tls.key
  {{- if .Values.tls.clients.verify }}
  ca_file: /etc/natter/tls/clients/ca.crt
  verify: true
  {{- end }}
{{- end }}
{{- end }}

{{/* The hubs of a leaf node, as JSON. Those without a block `tls` of their own get that of tls.leafnodes. */}}
{{- define "natter.remotes" -}}
{{- $tls := dict "ca_file" "/etc/natter/tls/leafnodes/ca.crt" -}}
{{- if .Values.tls.leafnodes.verify -}}
{{- $tls = merge $tls (dict "cert_file" "/etc/natter/tls/leafnodes/tls.crt" "key_file" "/etc/natter/tls/leafnodes/tls.key") -}}
{{- end -}}
{{- $remotes := deepCopy .Values.leafnodes.remotes -}}
{{- range $remotes -}}
{{- if and $.Values.tls.leafnodes.enabled (not (hasKey . "tls")) }}{{ $_ := set . "tls" $tls }}{{ end -}}
{{- end -}}
{{- toJson $remotes -}}
{{- end }}

{{/* The options of a node that the chart sets, as YAML. */}}
{{- define "natter.node.options" -}}
server_name: << $POD_NAME >>
port: 4222
http_port: 8222
lookupd: [{{ include "natter.name" . }}-lookupd:4160]
drain_timeout: {{ .Values.drainSeconds }}s
reload_on_change: true
{{- if include "natter.knowsZone" . }}
zone: << $ZONE >>
{{- end }}
{{- /* The web UI's relay connects to this address too, and may be unable to reach it from inside. */}}
{{- if not (dig "cluster" "no_advertise" true .Values.config) }}
{{- with (include "natter.port" (list . "nats") | fromYaml).address }}
client_advertise: {{ . }}
{{- end }}
{{- end }}
{{ include "natter.cluster" . }}
  port: 6222
  {{- if or .Values.config.host .Values.config.net }}
  host: 0.0.0.0
  {{- end }}
  advertise: << $POD_IP >>
  # Nodes find each other even without lookup daemons.
  routes: ["nats-route://{{ include "natter.name" . }}-nodes:6222"]
  # Clients reconnect to the address that they have. Pods would also try an external address.
  no_advertise: true
{{- include "natter.clientTls" . }}
{{- with .Values.leafnodes }}
{{- if or .port .remotes }}
leafnodes:
  {{- if .port }}
  port: 7422
  no_advertise: true
  {{- if $.Values.tls.leafnodes.enabled }}
  tls:
    cert_file: /etc/natter/tls/leafnodes/tls.crt
    key_file: /etc/natter/tls/leafnodes/tls.key
    {{- if $.Values.tls.leafnodes.verify }}
    ca_file: /etc/natter/tls/leafnodes/ca.crt
    verify: true
    {{- end }}
  {{- end }}
  {{- end }}
  authorization: {{ empty .authorization.users | ternary (omit .authorization "users") .authorization | toJson }}
  remotes: {{ include "natter.remotes" $ }}
{{- end }}
{{- end }}
{{- if .Values.websocket.enabled }}
websocket:
  port: 8080
  no_tls: {{ not .Values.tls.clients.enabled }}
  {{- with .Values.websocket.host }}
  advertise: {{ . }}:{{ (include "natter.port" (list $ "websocket") | fromYaml).ingress.hasTls | ternary 443 80 }}
  ping_interval: 30s
  {{- else }}
  {{- with (include "natter.port" (list . "websocket") | fromYaml).address }}
  advertise: {{ . }}
  {{- end }}
  {{- end }}
{{- end }}
{{- if .Values.redis.enabled }}
redis:
  host: 0.0.0.0
  port: 6379
  {{- include "natter.clientTls" . | replace "\n" "\n  " }}
{{- end }}
{{- if .Values.mqtt.enabled }}
mqtt:
  host: 0.0.0.0
  port: 1883
  {{- include "natter.clientTls" . | replace "\n" "\n  " }}
{{- end }}
{{- end }}

{{/* Whether nodes get max_payload: 8mb, because Redis and MQTT clients expect no limit of 1 MiB. Not if `config` has
     its own max_payload, or a max_pending that is too small for it. The line comes first, so that an included file can
     replace it. */}}
{{- define "natter.raisesMaxPayload" -}}
{{- $raises := and (or .Values.redis.enabled .Values.mqtt.enabled) (kindIs "invalid" .Values.config.max_payload) -}}
{{- range list .Values.config.max_pending (.Values.config.cluster).max_pending (.Values.config.leafnodes).max_pending -}}
{{- $size := toJson . | trimAll `"` | lower -}}
{{- $unit := get (dict "" 1 "k" 1000 "m" 1000000 "kb" 1024 "ki" 1024 "mb" 1048576 "mi" 1048576) (regexFind "[a-z]{1,2}" $size) -}}
{{- $bytes := mul (regexFind "^[0-9]+" $size) $unit -}}
{{- if and (gt $bytes 0) (lt $bytes 8388608) }}{{ $raises = false }}{{ end -}}
{{- end -}}
{{- if $raises }}true{{ end -}}
{{- end }}

{{/* The options of a lookup daemon that the chart sets, as YAML. */}}
{{- define "natter.lookupd.options" -}}
server_name: << $POD_NAME >>
port: 4160
{{- if not (include "natter.port" (list . "nats") | fromYaml).isPublished }}
# Nodes tell clients to reconnect to the Service, because the addresses of pods can vanish.
client_advertise: {{ include "natter.advertisedHost" . }}:4222
{{- end }}
http:
  host: 0.0.0.0
  port: 4161
  no_tls: true
  users: [{user: operator, password: << $OPERATOR_PASSWORD >>, role: operator}]
  # Prometheus scrapes without authentication. The NetworkPolicy restricts who reaches the port.
  {{- $reason := include "natter.lacksLogin" (dict "root" . "port" (include "natter.port" (list . "nats") | fromYaml)) }}
  {{- if and (has $reason (list "there are no users" "only the system account has users")) (not .Values.config.include) }}
  public_reads: true
  {{- else }}
  public_discovery: {{ dig "http" "public_reads" true .Values.lookupd.config }}
  {{- end }}
  allowed_hosts:
    - {{ include "natter.name" . }}-api.{{ include "natter.namespace" . }}
    - {{ include "natter.name" . }}-lookupd.{{ include "natter.namespace" . }}
    - {{ include "natter.name" . }}-api.{{ include "natter.namespace" . }}.svc.{{ .Values.clusterDomain }}
{{- if .Values.dns.enabled }}
dns:
  port: 4163
  accounts: {{ toJson .Values.dns.accounts }}
{{- end }}
drain_timeout: 5s
reload_on_change: true
{{- with .Values.config.system_account }}
system_account: {{ . | quote }}
{{- end }}
{{ include "natter.cluster" . }}
{{- include "natter.clientTls" . }}
{{- if .Values.tls.clients.enabled }}
relay_requires_tls: true
{{- end }}
{{- if and .Values.websocket.enabled (not (include "natter.port" (list . "websocket") | fromYaml).isPublished) }}
websocket:
  advertise: {{ include "natter.advertisedHost" . }}:8080
{{- end }}
{{- end }}

{{/* Appends the chart's own list to the list or single item in the values. Takes (list OPTIONS KEY OWN_OPTIONS). */}}
{{- define "natter.join" -}}
{{- $key := index . 1 -}}
{{- $wanted := get (first .) $key -}}
{{- $_ := set (first .) $key (concat (kindIs "slice" $wanted | ternary $wanted (list $wanted)) (get (last .) $key) | compact | uniq) -}}
{{- end }}

{{/* Removes each key without a value from OPTIONS that would remove one of the chart's own, such as `tls`. Takes
     (list OPTIONS OWN_OPTIONS). */}}
{{- define "natter.keepOwn" -}}
{{- range $key, $own := last . -}}
{{- $wanted := index (first $) $key -}}
{{- if kindIs "invalid" $wanted -}}
{{- $_ := unset (first $) $key -}}
{{- else if and (kindIs "map" $wanted) (kindIs "map" $own) -}}
{{- include "natter.keepOwn" (list $wanted $own) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* All options of a component, as YAML. Takes (dict "root" $ "component" "node"), or "lookupd". */}}
{{- define "natter.options" -}}
{{- $values := eq .component "node" | ternary (omit .root.Values.config "authorization" "accounts") .root.Values.lookupd.config -}}
{{- $own := include (printf "natter.%s.options" .component) .root | fromYaml -}}
{{- if $own.Error }}{{ fail $own.Error }}{{ end -}}
{{- $values = deepCopy $values -}}
{{- include "natter.keepOwn" (list $values $own) -}}
{{- $options := mergeOverwrite (deepCopy $own) $values -}}
{{- if eq .component "node" -}}
{{- include "natter.join" (list $options "lookupd" $own) -}}
{{- include "natter.join" (list $options.cluster "routes" $own.cluster) -}}
{{- else -}}
{{- include "natter.join" (list $options.http "allowed_hosts" $own.http) -}}
{{- if not (regexMatch `"user(name)?":"operator"` (toJson $options.http.users)) -}}
{{- include "natter.join" (list $options.http "users" $own.http) -}}
{{- end -}}
{{- end -}}
{{- /* tls.clients gives these ports their own block. Other certificates apply to them only with no_tls: false. */ -}}
{{- range $block := pick $options "redis" "mqtt" -}}
{{- if $block.no_tls -}}
{{- $_ := unset $block "tls" -}}
{{- else if and $block.port (not $block.tls) (not (hasKey $block "no_tls")) (or $options.tls $options.include) -}}
{{- $_ := set $block "no_tls" true -}}
{{- end -}}
{{- end -}}
{{- toYaml $options -}}
{{- end }}

{{/* The file in operatorSecret without comments, blanks, and the options that a reload applies. Empty if Helm cannot
     read the Secret. Takes the root. */}}
{{- define "natter.operatorRestartOptions" -}}
{{- $text := lookup "v1" "Secret" (include "natter.namespace" .) .Values.operatorSecret | dig "data" "operator.conf" "" | b64dec -}}
{{- $text = regexReplaceAll `(?m)(^|\s)(#|//).*` $text "" -}}
{{- regexReplaceAll `(?i)"?(resolver_preload|resolver_pinned_accounts|default_sentinel)"?[\s:=]*(\{[^}]*\}|\[[^\]]*\]|\S+)` $text "" | nospace -}}
{{- end }}

{{/* What protects the ports of a component, as JSON. A server refuses a reload that takes any of it away. Takes
     (dict "root" $ "component" "node"), or "lookupd". */}}
{{- define "natter.protection" -}}
{{- $key := printf "natter.protection.%s" .component -}}
{{- if not (hasKey .root $key) -}}
{{- $options := include "natter.options" . | fromYaml -}}
{{- $all := dict -}}
{{- range $name, $block := merge (dict "nats" $options) (pick $options "cluster" "http" "leafnodes" "mqtt" "redis" "websocket") -}}
{{- $tls := $block.tls | default dict -}}
{{- $_ := set $all $name (list (empty $tls) (empty $tls.verify) (empty $tls.verify_and_map) (empty $block.no_tls) (empty $block.allow_non_tls) (empty $block.no_auth_user) (empty $block.public_reads) (empty $block.users) (empty $block.authorization)) -}}
{{- end -}}
{{- if eq .component "node" -}}
{{- $_ := set $all "clients" (include "natter.openToClients" .root | empty) -}}
{{- end -}}
{{- $_ := set .root $key (toJson $all) -}}
{{- end -}}
{{- get .root $key -}}
{{- end }}

{{/* A hash of the options that running pods cannot reload: if one of them changes, Kubernetes replaces the pods.
     The names of variables count, too, because a running pod does not get a new key of a Secret in `envFrom`. */}}
{{- define "natter.restartHash" -}}
{{- $options := include "natter.options" . | fromYaml -}}
{{- $needed := dict -}}
{{- range .root.Files.Lines (printf "files/%s-restart-options.txt" .component) -}}
{{- $value := $options -}}
{{- range splitList "." . -}}
{{- $value = kindIs "map" $value | ternary (get (kindIs "map" $value | ternary $value dict) .) "" -}}
{{- end -}}
{{- if $value }}{{ $_ := set $needed . $value }}{{ end -}}
{{- end -}}
{{- if and (eq .component "node") .root.Values.operatorSecret -}}
{{- $_ := set $needed "operator.conf" (include "natter.operatorRestartOptions" .root) -}}
{{- end -}}
{{- $access := eq .component "node" | ternary (pick .root.Values.config "authorization" "accounts") dict -}}
{{- $variables := regexFindAll "<< *[$][A-Za-z0-9_]+" (toRawJson (list $options $access)) -1 | uniq | sortAlpha -}}
{{- toJson (list $needed $variables (include "natter.protection" .)) | sha256sum | trunc 16 -}}
{{- end }}

{{/* The texts of node.conf, lookupd.conf and access.conf after `merge` and `patch`, as YAML. Takes the root. */}}
{{- define "natter.newFiles" -}}
{{- $files := dict -}}
{{- range $template := list "natter.configuration" "natter.access" -}}
{{- range regexSplit "(?m)^---$" (include "natter.objects" (list $ $template)) -1 -}}
{{- with fromYaml . }}{{ $files = merge $files (.data | default .stringData) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $files -}}
{{- end }}
