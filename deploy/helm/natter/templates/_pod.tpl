{{/* Parts that the pods of nodes and lookup daemons share. All take (dict "root" $ "component" "node"), or
     "lookupd". */}}

{{/* The whole pod template, after `merge` and `patch`, as JSON. */}}
{{- define "natter.podTemplate" -}}
{{- $template := eq .component "node" | ternary "natter.nodes" "natter.lookupd" -}}
{{- include "natter.objects" (list .root $template) | fromYaml | dig "spec" "template" dict | toJson -}}
{{- end }}

{{- define "natter.environment" -}}
{{- $root := .root -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
{{- if eq .component "lookupd" }}
{{- /* The configuration language reads a variable as a value. A text in single quotes may contain anything else than
       single quotes, and may be empty. */}}
- name: OPERATOR_PASSWORD_TEXT
  valueFrom: {secretKeyRef: {name: {{ include "natter.secretName" $root }}, key: operator-password}}
- name: OPERATOR_PASSWORD
  value: "'$(OPERATOR_PASSWORD_TEXT)'"
{{- else }}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- with $secret := include "natter.clientSecret" $root }}
{{- range list "USER" "PASSWORD" }}
- name: CLIENT_{{ . }}_TEXT
  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: NATS_{{ . }}}}
- name: CLIENT_{{ . }}
  value: "'$(CLIENT_{{ . }}_TEXT)'"
{{- end }}
{{- end }}
{{- if $root.Values.zone }}
- name: ZONE
  value: {{ printf "'%s'" $root.Values.zone | quote }}
{{- else if include "natter.knowsZone" $root }}
- name: ZONE_LABEL
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
- name: ZONE
  value: "'$(ZONE_LABEL)'"
{{- end }}
{{- if and (eq $root.Values.external.type "NodePort") (not $root.Values.external.host) }}
- name: HOST_IP
  valueFrom: {fieldRef: {fieldPath: status.hostIP}}
{{- end }}
{{- range include "natter.ports" $root | fromYamlArray }}
{{- if .usesHostIp }}
- name: {{ .advertise }}
  value: "'[$(HOST_IP)]:{{ .nodePort }}'"
{{- end }}
{{- end }}
{{- end }}
{{- with eq .component "node" | ternary $root.Values.env $root.Values.lookupd.env }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "natter.mounts" -}}
- {name: configuration, mountPath: /etc/natter/configuration, readOnly: true}
- {name: passwords, mountPath: /etc/natter/passwords, readOnly: true}
{{- if eq .component "node" }}
- {name: access, mountPath: /etc/natter/access, readOnly: true}
{{- if .root.Values.serviceAccounts.enabled }}
- {name: kubernetes, mountPath: /etc/natter/kubernetes, readOnly: true}
{{- end }}
{{- if .root.Values.operatorSecret }}
- {name: operator, mountPath: /etc/natter/operator, readOnly: true}
- {name: accounts, mountPath: /var/lib/natter}
{{- end }}
{{- if .root.Values.leafnodes.secretName }}
- {name: leafnodes, mountPath: /etc/natter/leafnodes, readOnly: true}
{{- end }}
{{- if .root.Values.tls.leafnodes.enabled }}
- {name: leafnodes-tls, mountPath: /etc/natter/tls/leafnodes, readOnly: true}
{{- end }}
{{- end }}
{{- if .root.Values.tls.clients.enabled }}
- {name: clients-tls, mountPath: /etc/natter/tls/clients, readOnly: true}
{{- end }}
{{- if .root.Values.tls.cluster.enabled }}
- {name: cluster-tls, mountPath: /etc/natter/tls/cluster, readOnly: true}
{{- end }}
{{- with .root.Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The token and the CA for the API server. */}}
{{- define "natter.apiVolume" -}}
name: kubernetes
projected: {sources: [{serviceAccountToken: {path: token}}, {configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}}]}
{{- end }}

{{- define "natter.volumes" -}}
- name: configuration
  configMap: {name: {{ include "natter.configMapName" . }}}
- name: passwords
  secret:
    secretName: {{ include "natter.secretName" .root }}
    items: [{key: cluster-password, path: cluster}]
{{- if eq .component "node" }}
- name: access
  secret: {secretName: {{ include "natter.accessSecretName" .root }}}
{{- if .root.Values.serviceAccounts.enabled }}
- {{ include "natter.apiVolume" . | indent 2 | trim }}
{{- end }}
{{- with .root.Values.operatorSecret }}
- name: operator
  secret: {secretName: {{ . }}}
- name: accounts
  emptyDir: {}
{{- end }}
{{- with .root.Values.leafnodes.secretName }}
- name: leafnodes
  secret: {secretName: {{ . }}}
{{- end }}
{{- if .root.Values.tls.leafnodes.enabled }}
- name: leafnodes-tls
  secret: {secretName: {{ include "natter.certificateSecretName" (dict "root" .root "for" "leafnodes") }}}
{{- end }}
{{- end }}
{{- range $for := list "clients" "cluster" }}
{{- if (index $.root.Values.tls $for).enabled }}
- name: {{ $for }}-tls
  secret: {secretName: {{ include "natter.certificateSecretName" (dict "root" $.root "for" $for) }}}
{{- end }}
{{- end }}
{{- with .root.Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The part of a container that also its check of the configuration needs. */}}
{{- define "natter.container" -}}
image: {{ include "natter.image" (dict "root" .root "image" .root.Values.image) }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
command: [{{ eq .component "node" | ternary "/natter-node" "/natter-lookupd" }}]
{{- if and (eq .component "node") .root.Values.operatorSecret }}
workingDir: /var/lib/natter # for the resolver's directory, which nsc calls ./jwt
{{- end }}
env:
  {{- include "natter.environment" . | nindent 2 }}
{{- $sources := eq .component "node" | ternary .root.Values.envFrom .root.Values.lookupd.envFrom }}
{{- with eq .component "node" | ternary .root.Values.leafnodes.secretName "" }}
{{- $sources = append $sources (dict "secretRef" (dict "name" .)) }}
{{- end }}
{{- with $sources }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
resources:
  {{- eq .component "node" | ternary .root.Values.resources .root.Values.lookupd.resources | toYaml | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  {{- include "natter.mounts" . | nindent 2 }}
{{- end }}

{{- define "natter.defaultSpread" -}}
- {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, matchLabelKeys: [pod-template-hash]}
- {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, matchLabelKeys: [pod-template-hash]}
{{- end }}

{{- define "natter.spread" -}}
{{- $spread := .root.Values.topologySpreadConstraints -}}
{{- if kindIs "invalid" $spread -}}
{{- $spread = include "natter.defaultSpread" . | fromYamlArray -}}
{{- end -}}
{{- $selector := dict "labelSelector" (dict "matchLabels" (include "natter.selector" . | fromYaml)) -}}
{{- $all := list -}}
{{- range $spread }}{{ $all = append $all (merge (deepCopy .) $selector) }}{{ end -}}
{{- if $all }}{{ toYaml $all }}{{ end -}}
{{- end }}

{{/* The pod template without its containers. */}}
{{- define "natter.podMetadata" -}}
labels:
  {{- with .root.Values.podLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- include "natter.selector" . | nindent 2 }}
  {{- if and (eq .component "node") (not .root.Values.serviceAccounts.enabled) }}
  natter/service-accounts: disabled
  {{- end }}
annotations:
  natter/chart: {{ .root.Chart.Name }}
  natter/restart-options: {{ include "natter.restartHash" . | quote }}
  {{- if and (ne .component "lookupd") .root.Values.operatorSecret }}
  cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: accounts
  {{- end }}
  {{- if .root.Values.monitoring.annotations }}
  prometheus.io/scrape: "true"
  prometheus.io/path: /metrics
  prometheus.io/port: {{ eq .component "node" | ternary "8222" "4161" | quote }}
  {{- end }}
  {{- $opaque := eq .component "node" | ternary (list .root "port" 6222) (list .root "" 4160) | include "natter.opaquePorts" }}
  {{- merge (deepCopy .root.Values.podAnnotations) (fromYaml $opaque) | toYaml | nindent 2 }}
{{- end }}

{{/* Fields of all pods, also of those with the CLI. Takes $. */}}
{{- define "natter.anyPodSpec" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $secrets := .Values.imagePullSecrets }}
{{- range .Values.global.image.pullSecretNames }}{{ $secrets = append $secrets (dict "name" .) }}{{ end }}
{{- with uniq $secrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- if or .Values.serviceAccount.create .Values.serviceAccount.name }}
serviceAccountName: {{ .Values.serviceAccount.name | default (include "natter.name" .) }}
{{- end }}
{{- range $key := list "priorityClassName" "nodeSelector" "tolerations" }}
{{- with index $.Values $key }}
{{ $key }}:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "natter.podSpec" -}}
{{ include "natter.anyPodSpec" .root }}
{{- with include "natter.spread" . }}
topologySpreadConstraints:
  {{- . | nindent 2 }}
{{- end }}
{{- with .root.Values.affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
volumes:
  {{- include "natter.volumes" . | nindent 2 }}
initContainers:
  - name: check-configuration
    args: [-t, -c, /etc/natter/configuration/{{ .component }}.conf]
    {{- include "natter.container" . | nindent 4 }}
{{- end }}
