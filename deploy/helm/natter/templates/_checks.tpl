{{/* Refuses values that do not fit together, and options that the rest of the chart relies on. */}}

{{/* YAML turns 0123 into 83, and yes and NO into booleans, before a template sees them. So a name, password or subject
     must be a string. Only the integers of --set are as they were typed. Takes (list PATH KEY VALUE). */}}
{{- define "natter.checkStrings" -}}
{{- $path := index . 0 -}}
{{- $key := index . 1 -}}
{{- $value := index . 2 -}}
{{- if kindIs "map" $value -}}
{{- range $name, $member := $value -}}
{{- if has $name (list "true" "false") -}}
{{- fail (printf "%s: YAML has read a name such as NO, yes or on as %s; put it in quotes" $path $name) -}}
{{- else if and (kindIs "invalid" $member) (has $name (list "password" "pass")) (or $value.user $value.username) -}}
{{- fail (printf "%s.%s: the password is null or missing; set one, in quotes" $path $name) -}}
{{- else if and (kindIs "invalid" $member) (regexMatch "^(permissions|pub|publish|sub|subscribe|allow|deny)$" $name) -}}
{{- fail (printf "%s.%s: it is empty, and so would restrict nothing; add a subject, or remove it" $path $name) -}}
{{- else if ne $name "require" -}}
{{- include "natter.checkStrings" (list (print $path "." $name) (has $key (list "mappings" "maps") | ternary "subject" (lower $name)) $member) -}}
{{- end -}}
{{- end -}}
{{- else if kindIs "slice" $value -}}
{{- range $i, $item := $value }}{{ include "natter.checkStrings" (list (printf "%s[%d]" $path $i) $key $item) }}{{ end -}}
{{- else if has (kindOf $value) (list "bool" "float64") -}}
{{- $logins := "user|username|users|auth_users|no_auth_user|pass|password|token|issuer|audience" -}}
{{- $names := "acc|account|accounts|allowed_accounts|local|system|system_account|cluster|datacenter|domain|group|server_tags" -}}
{{- $subjects := "subject|allow|deny|deny_(ex|im)ports?|pub|publish|sub|subscribe|import|export|stream|service|to|prefix|dest|destination|dead_letter|last_value" -}}
{{- if regexMatch (printf "^(%s|%s|%s)$" $logins $names $subjects) $key -}}
{{- fail (printf "%s: YAML has read this as a number or a boolean, which changes a text such as 0123 or yes; put it in quotes, or use --set-string" $path) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "natter.checkOptions" -}}
{{- $options := .options -}}
{{- $value := .value -}}
{{- range $path, $instead := .reserved -}}
{{- $found := $options -}}
{{- range splitList "." $path -}}
{{- $found = kindIs "map" $found | ternary (get (kindIs "map" $found | ternary $found dict) .) "" -}}
{{- end -}}
{{- if or $found (kindIs "float64" $found) -}}
{{- fail (printf "%s.%s: the chart sets this option; %s" $value $path $instead) -}}
{{- end -}}
{{- end -}}
{{- if regexMatch "://[^/@\"]*:[^/@\"]*@|(?i)\"(password|pass|token)\":\"([^<]|<[^<])" (toRawJson $options) -}}
{{- fail (printf "%s: contains a password, which would end up in a ConfigMap; write << $NAME >>, and set this variable in env from a Secret" $value) -}}
{{- end -}}
{{- end }}

{{/* Options that the chart sets, and what to do instead. */}}
{{- define "natter.reservedOptions" -}}
cluster.allow_non_tls: use tls.cluster.allowNonTLS in the values
cluster.authorization: use existingSecret in the values
cluster.listen: other ports are not supported
cluster.name: use clusterName in the values
cluster.port: other ports are not supported
cluster.tls.cert_file: use tls.cluster in the values
cluster.tls.key_file: use tls.cluster in the values
http_port: other ports are not supported
listen: other ports are not supported, but Services can have any port
port: other ports are not supported, but Services can have any port
server_name: it is the name of the pod
tls.cert_file: use tls.clients in the values
tls.key_file: use tls.clients in the values
{{- end }}

{{- define "natter.reservedNodeOptions" -}}
{{ include "natter.reservedOptions" . }}
drain_timeout: use drainSeconds in the values
leafnodes.authorization: use leafnodes.authorization in the values
leafnodes.listen: use leafnodes.port in the values
leafnodes.port: use leafnodes.port in the values
leafnodes.remotes: use leafnodes.remotes in the values
http: other ports are not supported
lookupds: use lookupd
monitor_port: other ports are not supported
mqtt.listen: use mqtt.enabled in the values
mqtt.port: use mqtt.enabled in the values
redis.listen: use redis.enabled in the values
redis.port: use redis.enabled in the values
websocket.listen: use websocket.enabled in the values
websocket.port: use websocket.enabled in the values
zone: use zone in the values
{{- end }}

{{- define "natter.reservedLookupdOptions" -}}
{{ include "natter.reservedOptions" . }}
dns.accounts: use dns.accounts in the values
dns.listen: use dns.enabled in the values
dns.port: use dns.enabled in the values
drain_timeout: it is 5 s
http.listen: other ports are not supported
http.no_tls: the probes of Kubernetes need plain HTTP
http.port: other ports are not supported
name: it is the name of the pod
{{- end }}

{{- define "natter.check" -}}
{{- range $path, $options := dict "config" .Values.config "lookupd.config" .Values.lookupd.config "leafnodes" .Values.leafnodes -}}
{{- include "natter.checkStrings" (list $path "" $options) -}}
{{- end -}}
{{- include "natter.checkOptions" (dict "value" "config" "options" (omit .Values.config "authorization" "accounts") "reserved" (include "natter.reservedNodeOptions" . | fromYaml)) -}}
{{- include "natter.checkOptions" (dict "value" "lookupd.config" "options" .Values.lookupd.config "reserved" (include "natter.reservedLookupdOptions" . | fromYaml)) -}}
{{- include "natter.checkOptions" (dict "value" "leafnodes" "options" .Values.leafnodes "reserved" dict) -}}
{{- if and .Values.accessSecret (or .Values.config.authorization .Values.config.accounts) -}}
{{- fail "accessSecret: config.authorization and config.accounts would be ignored; put them into the Secret" -}}
{{- end -}}
{{- if and .Values.clientSecret (or .Values.anonymousClients .Values.accessSecret .Values.operatorSecret (pick (kindIs "map" .Values.config.authorization | ternary .Values.config.authorization dict) "user" "username" "token" | values | compact)) -}}
{{- fail "clientSecret: it does not work beside anonymousClients, accessSecret, operatorSecret, or a single user or token in config.authorization. Remove one of them, or list that user in config.authorization.users" -}}
{{- end -}}
{{- if and .Values.operatorSecret (or .Values.config.accounts .Values.serviceAccounts.enabled) -}}
{{- fail "operatorSecret: the operator signs all accounts; remove config.accounts and serviceAccounts" -}}
{{- end -}}
{{- range $for := list "clients" "cluster" "leafnodes" -}}
{{- $tls := index $.Values.tls $for -}}
{{- if and $tls.enabled (not $tls.secretName) (not $.Values.tls.issuerRef) -}}
{{- fail (printf "tls.%s: set secretName to a Secret with the certificate, or tls.issuerRef to a cert-manager issuer" $for) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.tls.leafnodes.enabled (not (or .Values.leafnodes.port .Values.leafnodes.remotes)) -}}
{{- fail "tls.leafnodes: set leafnodes.port or leafnodes.remotes, too" -}}
{{- end -}}
{{- if and .Values.leafnodes.remotes (not .Values.clusterName) -}}
{{- fail (printf "clusterName: a leaf node needs a name that differs from that of its hub and of the hub's other leaf nodes, such as the name of its site. A hub rejects a leaf node with the hub's name. If this release is already running, its name is %q: use that, or install a new release if the name is taken" .Release.Name) -}}
{{- end -}}
{{- if and .Values.external.host (not .Values.external.type) -}}
{{- fail "external.host: set external.type to LoadBalancer or NodePort" -}}
{{- end -}}
{{- if and .Values.websocket.host (not .Values.websocket.enabled) -}}
{{- fail "websocket.host: set websocket.enabled, too" -}}
{{- end -}}
{{- if and .Values.websocket.host .Values.tls.clients.enabled (not (hasKey (.Values.config.websocket | default dict) "no_tls")) -}}
{{- fail "websocket.host: an Ingress normally forwards plain HTTP, which conflicts with tls.clients. Set config.websocket.no_tls to true to serve port 8080 without TLS and client certificates, also for direct clients, or to false if your Ingress connects by HTTPS" -}}
{{- end -}}
{{- if and .Values.dns.enabled (not .Values.dns.accounts) -}}
{{- fail "dns.accounts: name the accounts whose services everybody may look up. Without accounts of your own, that is $G" -}}
{{- end -}}
{{- include "natter.checkPorts" . -}}
{{- $isMonitored := or .Values.monitoring.podMonitor.enabled .Values.monitoring.annotations -}}
{{- if and $isMonitored .Values.networkPolicy.enabled (not .Values.networkPolicy.monitoring) -}}
{{- fail "networkPolicy.monitoring: name the namespace of your Prometheus, such as [monitoring], or it cannot reach the pods" -}}
{{- end -}}
{{- end }}
