{{/* The ports for clients and leaf nodes. Containers, Services, NetworkPolicies, checks and notes follow this table.

     name          in `external.publish`, and of the port in containers and Services
     isOn          whether the nodes listen there
     port          of the nodes' containers
     protocol      TCP or UDP
     appProtocol   if it is not tcp. Without any, Istio waits for the client to speak first, and NATS clients do not
     servicePort   of the Services inside the Kubernetes cluster
     externalPort  of the load balancer, if it is another one
     nodePort      of the machines, if it is not in `external.nodePorts`
     advertise     nodes tell their clients the address of this port. The variable has it if it depends on the machine
     ingress       an Ingress or HTTPRoute leads to it, and whether that has TLS. The port itself then has none
     tls           the blocks of options that can give the port a certificate; the first one that has any applies
     tlsValue      the value that switches TLS on
     logins        who can connect there: `clients`, `leafnodes` or `mqtt`. See natter.lacksLogin */}}
{{- define "natter.portTable" -}}
- name: nats
  isOn: true
  port: 4222
  protocol: TCP
  servicePort: 4222
  externalPort: {{ .Values.external.port }}
  nodePort: {{ .Values.external.nodePort }}
  advertise: CLIENT_ADVERTISE
  tls: [tls]
  tlsValue: tls.clients
  logins: [clients]
- name: leafnodes
  isOn: {{ not (empty .Values.leafnodes.port) }}
  port: 7422
  protocol: TCP
  servicePort: {{ .Values.leafnodes.port }}
  tls: [leafnodes.tls, tls]
  tlsValue: tls.leafnodes
  logins: [leafnodes]
- name: websocket
  isOn: {{ .Values.websocket.enabled }}
  port: 8080
  protocol: TCP
  servicePort: 8080
  {{- if .Values.websocket.host }}
  appProtocol: {{ dig "no_tls" true (.Values.config.websocket | default dict) | empty | ternary "https" "http" }}
  ingress: {hasTls: {{ or .Values.websocket.tlsSecret .Values.websocket.parentRefs | empty | not }}, tlsValue: websocket.tlsSecret}
  {{- else }}
  advertise: WEBSOCKET_ADVERTISE
  {{- end }}
  tls: [websocket.tls, tls]
  tlsValue: tls.clients
  logins: [clients{{ if .Values.leafnodes.port }}, leafnodes{{ end }}{{ if .Values.mqtt.enabled }}, mqtt{{ end }}]
- name: redis
  isOn: {{ .Values.redis.enabled }}
  port: 6379
  protocol: TCP
  servicePort: 6379
  tls: [redis.tls, tls]
  tlsValue: tls.clients
  logins: [clients]
- name: mqtt
  isOn: {{ .Values.mqtt.enabled }}
  port: 1883
  protocol: TCP
  servicePort: 1883
  tls: [mqtt.tls, tls]
  tlsValue: tls.clients
  logins: [mqtt]
{{- end }}

{{/* The rows of the ports that are on, as YAML, with more fields:

     isExternal    the Service of `external` has the port
     isPublished   that, or an Ingress
     address       host and port from outside, for the nodes' configuration. Empty if nobody knows it
     usesHostIp    the address is that of the pod's machine */}}
{{- define "natter.ports" -}}
{{- $external := .Values.external -}}
{{- $ports := list -}}
{{- range include "natter.portTable" . | fromYamlArray -}}
{{- if .isOn -}}
{{- $isExternal := and (not (empty $external.type)) (has .name ($external.publish | default (list "nats"))) -}}
{{- $_ := set . "isExternal" $isExternal -}}
{{- $_ := set . "isPublished" (or $isExternal (hasKey . "ingress")) -}}
{{- $_ := set . "appProtocol" (.appProtocol | default "tcp") -}}
{{- $_ := set . "externalPort" (.externalPort | default .servicePort) -}}
{{- $_ := set . "nodePort" (get $external.nodePorts .name | default .nodePort | default 0) -}}
{{- $isNodePort := eq $external.type "NodePort" -}}
{{- if and $isExternal $external.host -}}
{{- $_ := set . "address" (printf "%s:%d" $external.host ($isNodePort | ternary .nodePort .externalPort | int)) -}}
{{- else if and $isExternal $isNodePort .advertise -}}
{{- $_ := set . "address" (printf "<< $%s >>" .advertise) -}}
{{- $_ := set . "usesHostIp" true -}}
{{- end -}}
{{- $ports = append $ports . -}}
{{- end -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end }}

{{/* An annotation, as YAML. Without it, Linkerd waits 10 s for the client to speak first, whatever appProtocol says. It
     belongs on pods and on their Services, even if only the clients are in the mesh. Takes (list $ FIELD OTHER_PORT...),
     where FIELD names the port in these rows; or is empty, to list only the others. */}}
{{- define "natter.opaquePorts" -}}
{{- $field := index . 1 -}}
{{- $ports := slice . 2 -}}
{{- range include "natter.ports" (first .) | fromYamlArray -}}
{{- if and $field (ne .name "websocket") }}{{ $ports = append $ports (int (get . $field)) }}{{ end -}}
{{- end -}}
config.linkerd.io/opaque-ports: {{ sortAlpha $ports | join "," | quote }}
{{- end }}

{{/* One of these rows, or nothing if the port is off. Takes (list $ NAME). */}}
{{- define "natter.port" -}}
{{- range include "natter.ports" (first .) | fromYamlArray }}{{ if eq .name (last $) }}{{ toYaml . }}{{ end }}{{ end -}}
{{- end }}

{{/* The block of TLS options that applies to a port, as YAML, or nothing. `isOptional` is true in it if clients can do
     without. Takes (dict "root" $ "port" ROW). */}}
{{- define "natter.portTls" -}}
{{- $options := include "natter.options" (dict "root" .root "component" "node") | fromYaml -}}
{{- $found := dict -}}
{{- range $path := .port.tls -}}
{{- $block := $options -}}
{{- range splitList "." $path }}{{ $block = get $block . | default dict }}{{ end -}}
{{- if and (or $block.cert_file $block.certs) (not $found) }}{{ $found = $block }}{{ end -}}
{{- end -}}
{{- $leafInherits := and (eq .port.name "leafnodes") (not (dig "leafnodes" "tls" "" $options)) -}}
{{- $mayBeOptional := or (has .port.name (list "nats" "mqtt")) $leafInherits -}}
{{- if and $found (not (dig .port.name "no_tls" false $options)) -}}
{{- toYaml (set $found "isOptional" (and $mayBeOptional $options.allow_non_tls)) -}}
{{- end -}}
{{- end }}

{{/* Why anybody can connect with these users, or nothing. Takes a list of users or blocks like `authorization`. */}}
{{- define "natter.openUsers" -}}
{{- $reason := empty . | ternary "there are no users" "" -}}
{{- range . -}}
{{- if and (kindIs "map" .) (not (or .password .pass .nkey .token)) -}}
{{- $reason = printf "the user %v has no password" (.user | default .username) -}}
{{- end -}}
{{- end -}}
{{- $reason -}}
{{- end }}

{{/* The users in a block like `authorization` or an account, as YAML. A variable counts as one, and so does
     `tokens`. */}}
{{- define "natter.usersOf" -}}
{{- $users := list -}}
{{- if kindIs "map" . -}}
{{- with .users }}{{ $users = kindIs "slice" . | ternary . (list .) }}{{ end -}}
{{- if .tokens }}{{ $users = append $users (dict "token" true) }}{{ end -}}
{{- if or .user .username .nkey .token }}{{ $users = append $users . }}{{ end -}}
{{- else if . -}}
{{- $users = list . -}}
{{- end -}}
{{- toYaml $users -}}
{{- end }}

{{/* Why anybody can connect as a client, or nothing. The chart trusts a Secret that Helm cannot read. */}}
{{- define "natter.openToClients" -}}
{{- $config := .Values.config -}}
{{- if $config.no_auth_user -}}
config.no_auth_user admits everybody
{{- else if .Values.operatorSecret -}}
{{- with (lookup "v1" "Secret" (include "natter.namespace" .) .Values.operatorSecret).data -}}
{{- if not (regexMatch "(?mi)^\\s*\"?(operators?|roots?|trusted(_keys)?|include)\\b" (get . "operator.conf" | b64dec)) -}}
operatorSecret has no operator in operator.conf
{{- end -}}
{{- end -}}
{{- else if .Values.accessSecret -}}
{{- with (lookup "v1" "Secret" (include "natter.namespace" .) .Values.accessSecret).data -}}
{{- $text := regexReplaceAll "(?m)^\\s*(#|//).*" (get . "access.conf" | b64dec) "" -}}
{{- if regexMatch "(?i)\\bno_auth_user\\b" $text -}}
no_auth_user in accessSecret admits everybody
{{- else if not (or (regexMatch "(?i)\\b(password|pass|tokens?|nkey|include)\\b|\\$" $text) (and $.Values.serviceAccounts.enabled (not (contains "user" (lower $text))))) -}}
accessSecret has no users with a password
{{- end -}}
{{- end -}}
{{- else -}}
{{- $users := include "natter.usersOf" $config.authorization | fromYamlArray -}}
{{- if or .Values.serviceAccounts.enabled (include "natter.clientSecret" .) }}{{ $users = append $users (dict "token" true) }}{{ end -}}
{{- $operators := list -}}
{{- $system := $config.system_account | default $config.system | default "$SYS" -}}
{{- range $name, $account := kindIs "map" $config.accounts | ternary $config.accounts dict -}}
{{- $found := include "natter.usersOf" $account | fromYamlArray -}}
{{- if eq $name $system }}{{ $operators = $found }}{{ else }}{{ $users = concat $users $found }}{{ end -}}
{{- end -}}
{{- if and $operators (not $users) (eq (len $config.accounts) 1) (not (omit ($config.authorization | default dict) "limits" "confirm_subscriptions")) -}}
only the system account has users
{{- else if and $users .Values.mqtt.enabled ((($config.mqtt).tls).verify_and_map | toString | eq "true") -}}
{{- /* A user without a password then needs its certificate. */ -}}
{{- else -}}
{{- include "natter.openUsers" (concat $users $operators) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Why anybody can use a port, or nothing. A required client certificate of a private CA suffices. Leaf nodes and
     MQTT clients authenticate like clients, unless they have their own users. Takes (dict "root" $ "port" ROW). */}}
{{- define "natter.lacksLogin" -}}
{{- $tls := include "natter.portTls" . | fromYaml -}}
{{- $reason := "" -}}
{{- if not (and (or $tls.verify $tls.verify_and_map) $tls.ca_file (not $tls.isOptional)) -}}
{{- range append .port.logins .port.name -}}
{{- if dig . "no_auth_user" "" $.root.Values.config -}}
{{- $reason = printf "config.%s.no_auth_user admits everybody" . -}}
{{- end -}}
{{- end -}}
{{- $blocks := dict "leafnodes" .root.Values.leafnodes.authorization "mqtt" (dig "mqtt" "authorization" dict .root.Values.config) -}}
{{- range .port.logins -}}
{{- $own := get $blocks . | include "natter.usersOf" | fromYamlArray -}}
{{- if $own -}}
{{- $reason = $reason | default (include "natter.openUsers" $own) -}}
{{- else -}}
{{- $reason = $reason | default (include "natter.openToClients" $.root) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $reason -}}
{{- end }}

{{/* Refuses to publish a port that is off, that nobody would find, or that has no authentication. */}}
{{- define "natter.checkPorts" -}}
{{- $external := .Values.external -}}
{{- $all := list -}}
{{- range include "natter.portTable" . | fromYamlArray -}}
{{- $all = append $all .name -}}
{{- if and (has .name $external.publish) (not .isOn) -}}
{{- fail (printf "external.publish: the port %s is disabled; enable it in the value %s" .name .name) -}}
{{- end -}}
{{- end -}}
{{- range $value, $names := dict "publish" $external.publish "allowAnonymous" $external.allowAnonymous "nodePorts" (keys $external.nodePorts) -}}
{{- range $names -}}
{{- if not (has . $all) }}{{ fail (printf "external.%s: there is no port %s, only %s" $value . (join ", " $all)) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if and $external.publish (not $external.type) -}}
{{- fail "external.publish: set external.type to LoadBalancer or NodePort" -}}
{{- end -}}
{{- if and $external.type .Values.leafnodes.port (not $external.publish) -}}
{{- fail "external.publish: name the ports to publish: [leafnodes], [nats] for clients, or [nats, leafnodes]" -}}
{{- end -}}
{{- range include "natter.ports" . | fromYamlArray -}}
{{- if and .isExternal (eq $external.type "NodePort") (not .nodePort) -}}
{{- $value := eq .name "nats" | ternary "nodePort" (printf "nodePorts.%s" .name) -}}
{{- fail (printf "external.%s: choose a port from 30000 to 32767, because clients need a fixed port" $value) -}}
{{- end -}}
{{- if and .isPublished (not (has .name $external.allowAnonymous)) -}}
{{- $name := .name -}}
{{- with include "natter.lacksLogin" (dict "root" $ "port" .) -}}
{{- $where := eq $name "leafnodes" | ternary "leafnodes.authorization" "config.authorization, config.accounts or accessSecret" -}}
{{- fail (printf "the port %s would be published without authentication: %s. Require authentication in %s, or add %s to the list external.allowAnonymous" $name . $where $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Warnings about published ports, for NOTES.txt. */}}
{{- define "natter.portWarnings" -}}
{{- range include "natter.ports" . | fromYamlArray -}}
{{- $args := dict "root" $ "port" . -}}
{{- $tls := include "natter.portTls" $args | fromYaml -}}
{{- if and .isPublished (include "natter.lacksLogin" $args) }}

WARNING: The port {{ .name }} is published without authentication.
{{- else if and .ingress (not .ingress.hasTls) }}

WARNING: The Ingress of the port {{ .name }} has no TLS. Others can read passwords and messages. Set {{ .ingress.tlsValue }}.
{{- else if and .isExternal (or (not $tls) $tls.isOptional) }}

WARNING: The port {{ .name }} is published without requiring TLS. Others can read passwords and messages.
{{- if .ingress }} Use only its Ingress.{{ else if not $tls }} Set {{ .tlsValue }}.{{ end }}
{{- end }}
{{- end }}
{{- end }}
