{{/* The grant that lets the syncer's ServiceAccount register every service, as YAML. Takes the root. */}}
{{- define "natter.syncerGrant" -}}
{{- if and .Values.syncer.enabled (not .Values.syncer.secretName) -}}
{{ include "natter.namespace" . }}/{{ include "natter.name" . }}-syncer: {services: ["*"], publish: [_INBOX.*.lookupd.*]}
{{- end -}}
{{- end }}

{{/* The arguments of `natter register`, as JSON. Takes the root. */}}
{{- define "natter.syncerArgs" -}}
{{- $grants := list -}}
{{- range $account, $grant := .Values.serviceAccounts.grants -}}
{{- range $grant.services }}{{ $grants = append $grants (printf "%s=%s" (dir $account) .) }}{{ end -}}
{{- end -}}
{{- range $namespace, $names := .Values.syncer.grants -}}
{{- range $names }}{{ $grants = append $grants (printf "%s=%s" $namespace .) }}{{ end -}}
{{- end -}}
{{- /* No namespace can take a name with a capital letter. */ -}}
{{- $name := regexReplaceAll "[^A-Za-z0-9_-]" (.Values.clusterName | default .Release.Name) "-" | printf "Kubernetes-%s" | trunc 63 -}}
{{- $args := list "register" $name "--kubernetes" "--ready-port=4165" -}}
{{- with $grants }}{{ $args = append $args (uniq . | join "," | printf "--grant=%s") }}{{ end -}}
{{- toJson $args -}}
{{- end }}

{{- define "natter.syncer" }}
{{- if .Values.syncer.enabled }}
{{- $name := printf "%s-syncer" (include "natter.name" .) }}
{{- $args := dict "root" . "component" "syncer" }}
{{- $isOpen := include "natter.lacksLogin" (dict "root" . "port" (include "natter.port" (list . "nats") | fromYaml)) }}
{{- if not (or .Values.syncer.secretName .Values.serviceAccounts.enabled (include "natter.clientSecret" .) $isOpen) }}
{{- fail "syncer.secretName: the syncer needs a login. Name a Secret with the keys NATS_USER and NATS_PASSWORD, or set serviceAccounts.enabled" }}
{{- end }}
{{- /* The syncer logs in like the toolbox, but with its own Secret. */}}
{{- $cli := set (omit . "Values") "Values" (set (omit .Values "testSecret") "testSecret" .Values.syncer.secretName) }}
{{- $container := include "natter.cliContainer" $cli | fromYaml }}
{{- $_ := set $container "name" "syncer" }}
{{- $_ := set $container "args" (include "natter.syncerArgs" . | fromJsonArray) }}
{{- $_ := set $container "resources" .Values.syncer.resources }}
{{- $_ := set $container "readinessProbe" (dict "tcpSocket" (dict "port" 4165) "periodSeconds" 2) }}
{{- $mount := dict "name" "kubernetes" "mountPath" "/var/run/secrets/kubernetes.io/serviceaccount" "readOnly" true }}
{{- $_ := set $container "volumeMounts" (append ($container.volumeMounts | default list) $mount) }}
{{- $pod := include "natter.cliPodSpec" $cli | fromYaml }}
{{- $_ := set $pod "serviceAccountName" $name }}
{{- $_ := set $pod "containers" (list $container) }}
{{- $_ := set $pod "volumes" (append ($pod.volumes | default list) (include "natter.apiVolume" . | fromYaml)) }}
{{- with include "natter.spread" $args }}{{ $_ := set $pod "topologySpreadConstraints" (fromYamlArray .) }}{{ end }}
{{- /* Releases of the same name in two namespaces must not share a ClusterRole. */}}
{{- $role := printf "%s-%s" $name (include "natter.namespace" . | sha256sum | trunc 10) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
spec:
  replicas: {{ .Values.syncer.replicas }}
  # The endpoints stay registered only while a replica runs.
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "natter.selector" $args | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "natter.selector" $args | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- toYaml $pod | nindent 6 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "natter.selector" $args | nindent 6 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [services], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "natter.namespace" . | quote }}}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" $args | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "natter.selector" $args | nindent 6 }}
  policyTypes: [Ingress, Egress] # there is no rule for ingress, since the probes of Kubernetes are always allowed
  egress:
    {{- include "natter.dnsRule" . | nindent 4 }}
    - ports:
        - port: 4222
      to:
        - podSelector:
            matchLabels:
              {{- include "natter.selector" (dict "root" . "component" "node") | nindent 14 }}
    {{- include "natter.apiRule" . | nindent 4 }}
    {{- with .Values.networkPolicy.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.syncer") }}
