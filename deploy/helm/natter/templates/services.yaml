{{- define "natter.services" }}
{{- $name := include "natter.name" . }}
{{- $node := dict "root" . "component" "node" }}
{{- $lookupd := dict "root" . "component" "lookupd" }}
{{- $ports := include "natter.ports" . | fromYamlArray }}
# For clients: any node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" $node | nindent 4 }}
  annotations:
    {{- include "natter.opaquePorts" (list $ "servicePort") | nindent 4 }}
spec:
  selector:
    {{- include "natter.selector" $node | nindent 4 }}
  ports:
    {{- range $ports }}
    - {name: {{ .name }}, port: {{ .servicePort }}, targetPort: {{ .name }}, protocol: {{ .protocol }}, appProtocol: {{ .appProtocol }}}
    {{- end }}
{{- if .Values.redis.enabled }}
---
# For Redis clients. A pod's connections go to one node, since some libraries publish without awaiting a subscription.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-redis
  labels:
    {{- include "natter.labels" $node | nindent 4 }}
spec:
  sessionAffinity: ClientIP
  sessionAffinityConfig:
    clientIP: {timeoutSeconds: 86400}
  selector:
    {{- include "natter.selector" $node | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis, appProtocol: tcp}
{{- end }}
---
# For applications and KEDA: the HTTP API of the lookup daemons that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-api
  labels:
    {{- include "natter.labels" $lookupd | nindent 4 }}
spec:
  selector:
    {{- include "natter.selector" $lookupd | nindent 4 }}
  ports:
    - {name: http, port: 4161, targetPort: http, appProtocol: http}
---
# For nodes: the addresses of all lookup daemons. Nodes register even with a daemon that is not ready yet.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-lookupd
  labels:
    {{- include "natter.labels" $lookupd | nindent 4 }}
  annotations:
    {{- include "natter.opaquePorts" (list $ "" 4160) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "natter.selector" $lookupd | nindent 4 }}
  ports:
    - {name: cluster, port: 4160, targetPort: cluster, appProtocol: tcp}
    - {name: http, port: 4161, targetPort: http, appProtocol: http}
---
# For nodes: the addresses of all nodes, also while they are not ready. Otherwise the first ones could not find each
# other.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "natter.labels" $node | nindent 4 }}
  annotations:
    {{- include "natter.opaquePorts" (list $ "" 6222) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "natter.selector" $node | nindent 4 }}
  ports:
    - {name: cluster, port: 6222, targetPort: cluster, appProtocol: tcp}
{{- if .Values.dns.enabled }}
---
# For resolvers and load balancers: the DNS port of the lookup daemons.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-dns
  labels:
    {{- include "natter.labels" $lookupd | nindent 4 }}
spec:
  {{- with .Values.dns.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector:
    {{- include "natter.selector" $lookupd | nindent 4 }}
  ports:
    - {name: dns, port: 53, targetPort: dns, protocol: UDP, appProtocol: udp}
    - {name: dns-tcp, port: 53, targetPort: dns-tcp, protocol: TCP, appProtocol: tcp}
{{- end }}
{{- with .Values.external }}
{{- if .type }}
---
# For clients and leaf nodes outside the Kubernetes cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external
  labels:
    {{- include "natter.labels" $node | nindent 4 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .type }}
  externalTrafficPolicy: {{ .trafficPolicy }}
  {{- with .loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with .sourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "natter.selector" $node | nindent 4 }}
  ports:
    {{- range $ports }}
    {{- if .isExternal }}
    - name: {{ .name }}
      port: {{ .externalPort }}
      targetPort: {{ .name }}
      protocol: {{ .protocol }}
      appProtocol: {{ .appProtocol }}
      {{- with .nodePort }}
      nodePort: {{ . }}
      {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.websocket }}
{{- if .host }}
---
apiVersion: {{ if .parentRefs }}gateway.{{ end }}networking.k8s.io/v1
kind: {{ empty .parentRefs | ternary "Ingress" "HTTPRoute" }}
metadata:
  name: {{ $name }}-websocket
  labels:
    {{- include "natter.labels" $node | nindent 4 }}
  {{- $annotations := deepCopy .annotations }}
  {{- if not .parentRefs }}
  {{- /* Azure's controller would adopt the readiness probe, whose port the NetworkPolicy closes. */}}
  {{- $_ := merge $annotations (dict "appgw.ingress.kubernetes.io/health-probe-port" "8080" "appgw.ingress.kubernetes.io/health-probe-path" "/") }}
  {{- end }}
  {{- with $annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if .parentRefs }}
  parentRefs: {{ toJson .parentRefs }}
  hostnames: {{ prepend .hosts .host | toJson }}
  rules:
    - backendRefs: [{name: {{ $name }}, port: 8080}]
      timeouts: {request: 0s} # a stream of events has no end
      matches:
        {{- range .paths }}
        - path: {type: PathPrefix, value: {{ quote . }}}
        {{- end }}
  {{- else }}
  {{- with .ingressClassName }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- with .tlsSecret }}
  tls:
    - secretName: {{ . }}
      hosts: {{ prepend $.Values.websocket.hosts $.Values.websocket.host | toJson }}
  {{- end }}
  rules:
    {{- range prepend .hosts .host }}
    - host: {{ quote . }}
      http:
        paths:
          {{- range $.Values.websocket.paths }}
          - path: {{ quote . }}
            # ingress-nginx refuses a Prefix with a dot.
            pathType: {{ contains "." . | ternary "ImplementationSpecific" "Prefix" }}
            backend:
              service: {name: {{ $name }}, port: {name: websocket}}
          {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.services") }}
