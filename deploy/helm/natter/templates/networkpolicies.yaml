{{- define "natter.networkPolicies" }}
{{- if .Values.networkPolicy.enabled }}
{{- $name := include "natter.name" . }}
{{- $node := dict "root" . "component" "node" }}
{{- $lookupd := dict "root" . "component" "lookupd" }}
{{- with .Values.networkPolicy }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-node
  labels:
    {{- include "natter.labels" $node | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "natter.selector" $node | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Clients, and leaf nodes of other clusters.
    {{- range include "natter.ports" $ | fromYamlArray }}
    {{- include "natter.portRule" (dict "root" $ "row" .) | nindent 4 }}
    {{- end }}
    # Other nodes.
    - ports:
        - port: 6222
      from:
        - podSelector:
            matchLabels:
              {{- include "natter.selector" $node | nindent 14 }}
        {{- with .cluster }}
        {{- include "natter.sources" . | nindent 8 }}
        {{- end }}
    {{- with include "natter.monitors" $ }}
    # Monitoring. The probes of Kubernetes are always allowed.
    - ports:
        - port: 8222
      from:
        {{- . | nindent 8 }}
    {{- end }}
  egress:
    {{- include "natter.dnsRule" . | nindent 4 }}
    - ports:
        - port: 6222
      to:
        - podSelector:
            matchLabels:
              {{- include "natter.selector" $node | nindent 14 }}
        {{- with .cluster }}
        {{- include "natter.sources" . | nindent 8 }}
        {{- end }}
    - ports:
        - port: 4160
      to:
        - podSelector:
            matchLabels:
              {{- include "natter.selector" $lookupd | nindent 14 }}
    {{- if $.Values.leafnodes.remotes }}
    # Hubs. `networkPolicy.egress` allows other ports.
    - ports:
        - port: 7422
    {{- end }}
    {{- with include "natter.keyPorts" $ | fromYamlArray }}
    # Servers of jwks_url.
    - ports: {{ toJson . }}
    {{- end }}
    {{- if $.Values.serviceAccounts.enabled }}
    {{- include "natter.apiRule" . | nindent 4 }}
    {{- end }}
    {{- with .egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-lookupd
  labels:
    {{- include "natter.labels" $lookupd | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "natter.selector" $lookupd | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Nodes.
    - ports:
        - port: 4160
      from:
        - podSelector:
            matchLabels:
              {{- include "natter.selector" $node | nindent 14 }}
        {{- with .cluster }}
        {{- include "natter.sources" . | nindent 8 }}
        {{- end }}
    {{- if $.Values.dns.enabled }}
    # DNS queries for services.
    - ports:
        - {port: 4163, protocol: UDP}
        - {port: 4163, protocol: TCP}
      from:
        - podSelector: {} # this namespace
        {{- with .dns }}
        {{- include "natter.sources" . | nindent 8 }}
        {{- end }}
    {{- end }}
    {{- with .discovery }}
    # Applications that find services.
    - ports:
        - port: 4161
      from:
        {{- include "natter.sources" . | nindent 8 }}
    {{- end }}
    {{- with include "natter.monitors" $ }}
    # The HTTP API.
    - ports:
        - port: 4161
      from:
        {{- . | nindent 8 }}
    {{- end }}
  egress:
    {{- include "natter.dnsRule" . | nindent 4 }}
    - ports:
        - port: 4222
      to:
        - podSelector:
            matchLabels:
              {{- include "natter.selector" $node | nindent 14 }}
{{- if and $.Values.serviceAccounts.enabled (not .clients) }}
{{- $port := include "natter.port" (list $ "nats") | fromYaml }}
{{- $reason := include "natter.lacksLogin" (dict "root" $ "port" $port) }}
{{- if and $reason (or .published (not $port.isPublished)) }}
{{- fail (printf "serviceAccounts would open port 4222 to all namespaces, but %s. List the namespaces of your clients in networkPolicy.clients, and the sources for exposed ports in networkPolicy.published" $reason) }}
{{- end }}
---
# Pods of all namespaces may connect, since they must authenticate. Nodes from before that option must stay closed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-pods
  labels:
    {{- include "natter.labels" $node | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "natter.selector" $node | nindent 6 }}
    matchExpressions:
      - {key: natter/service-accounts, operator: NotIn, values: [disabled]}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 4222, protocol: TCP}
      from:
        - namespaceSelector: {}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.networkPolicies") }}

{{/* Sources as a NetworkPolicy writes them. A text is the name of a namespace. */}}
{{- define "natter.sources" -}}
{{- $sources := list -}}
{{- range . -}}
{{- $namespace := dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" .)) -}}
{{- $sources = append $sources (kindIs "string" . | ternary $namespace .) -}}
{{- end -}}
{{- toYaml $sources -}}
{{- end }}

{{/* Who may connect to a port of natter.ports. A published port is open to everybody, unless the values name sources.
     Takes (dict "root" $ "row" ROW). */}}
{{- define "natter.portRule" -}}
{{- $policy := .root.Values.networkPolicy -}}
- ports:
    - {port: {{ .row.port }}, protocol: {{ .row.protocol }}}
  {{- if or $policy.clients $policy.published (not .row.isPublished) }}
  from:
    {{- with $policy.clients }}
    {{- include "natter.sources" . | nindent 4 }}
    # Lookup daemons publish and subscribe for users of the web UI. The others are the pods with the CLI.
    - podSelector:
        matchLabels: {app.kubernetes.io/name: {{ include "natter.app" $.root }}, app.kubernetes.io/instance: {{ $.root.Release.Name }}}
    {{- else }}
    - podSelector: {} # this namespace
    {{- end }}
    {{- if and .row.isPublished $policy.published }}
    {{- include "natter.sources" $policy.published | nindent 4 }}
    {{- end }}
  {{- end }}
{{- end }}

{{/* Who may read the monitoring ports. Empty: nobody. */}}
{{- define "natter.monitors" -}}
{{- with .Values.networkPolicy.monitoring -}}
{{ include "natter.sources" . }}
{{ end -}}
{{- if .Values.toolbox -}}
- podSelector:
    matchLabels:
      {{- include "natter.selector" (dict "root" . "component" "toolbox") | nindent 6 }}
{{- end -}}
{{- end }}

{{/* The ports of each jwks_url in config.authorization.tokens, as YAML. A URL in a variable counts as port 443. */}}
{{- define "natter.keyPorts" -}}
{{- $ports := list -}}
{{- range regexFindAll "\"jwks_url\":\"[^\"]*" (toRawJson .Values.config.authorization) -1 -}}
{{- $port := regexFind "://[^/]*" . | regexFind ":[0-9]+$" | trimPrefix ":" | default (contains ":\"http://" . | ternary 80 443) -}}
{{- $ports = append $ports (dict "port" (int $port)) -}}
{{- end -}}
{{- toYaml (uniq $ports) -}}
{{- end }}

{{- define "natter.apiRule" -}}
# The API server, at its usual ports.
- ports: [{port: 443}, {port: 6443}, {port: 8443}]
{{- end }}

{{- define "natter.dnsRule" -}}
# Host names. DNS servers of OpenShift listen on port 5353.
- ports:
    - {port: 53, protocol: UDP}
    - {port: 53, protocol: TCP}
    - {port: 5353, protocol: UDP}
    - {port: 5353, protocol: TCP}
{{- end }}
