{{/* Before an upgrade or a rollback changes anything, a Job for the nodes and one for the lookup daemons check the new
     configuration. They run what new pods run first: the init containers, up to the one that checks. A Secret has the
     new files, since the old ones are still in use. */}}
{{- define "natter.checks" }}
{{- $isUpgrade := and .Release.IsUpgrade (eq .Values.checkConfig "upgrade") }}
{{- if or $isUpgrade (eq .Values.checkConfig "always") }}
{{- $name := printf "%s-check" (include "natter.name" .) }}
{{- $namespace := include "natter.namespace" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "natter.labels" (dict "root" . "component" "check") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
type: Opaque
stringData:
  {{- range $template := list "natter.configuration" "natter.access" }}
  {{- range regexSplit "(?m)^---$" (include "natter.objects" (list $ $template)) -1 }}
  {{- with fromYaml . }}
  {{- .data | default .stringData | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- end }}
{{- range $component, $template := dict "node" "natter.nodes" "lookupd" "natter.lookupd" }}
{{- $pod := dig "spec" "template" dict (include "natter.objects" (list $ $template) | fromYaml) }}

{{- $containers := list }}
{{- range ($pod.spec).initContainers }}
{{- if ne (last $containers | default dict).name "check-configuration" }}{{ $containers = append $containers . }}{{ end }}
{{- end }}

{{- $volumes := list }}
{{- $isReady := true }}
{{- with ($pod.spec).serviceAccountName }}{{ $isReady = lookup "v1" "ServiceAccount" $namespace . }}{{ end }}
{{- range ($pod.spec).volumes }}
{{- if or (eq .name "configuration") (and (eq .name "access") (not $.Values.accessSecret)) }}
{{- $volumes = append $volumes (dict "name" .name "secret" (dict "secretName" $name)) }}
{{- else }}
{{- $volumes = append $volumes . }}
{{- /* The Secret with the passwords is created before. */}}
{{- with ne .name "passwords" | ternary (.secret).secretName "" }}{{ $isReady = and $isReady (lookup "v1" "Secret" $namespace .) }}{{ end }}
{{- with (.configMap).name }}{{ $isReady = and $isReady (lookup "v1" "ConfigMap" $namespace .) }}{{ end }}
{{- end }}
{{- end }}

{{- /* If this upgrade creates something that the pod needs, such as a certificate, only the new nodes can check. */}}
{{- if and $containers (or $isReady (not $isUpgrade)) }}
{{- /* A small request, so that there is room on a full machine. */}}
{{- $_ := set (last $containers).resources "requests" (dict "cpu" "10m" "memory" "16Mi") }}
{{- /* The Job would not end while the proxy of a service mesh runs. */}}
{{- $labels := dict "app.kubernetes.io/component" "check" "sidecar.istio.io/inject" "false" }}
{{- $annotations := dict "linkerd.io/inject" "disabled" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $component }}
  labels:
    {{- include "natter.labels" (dict "root" $ "component" "check") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-weight: "2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240 # the pod cannot start without its image. Helm gives up after 300 seconds
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- merge $labels $pod.metadata.labels | toYaml | nindent 8 }}
      annotations:
        {{- merge $annotations $pod.metadata.annotations | toYaml | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- omit $pod.spec "affinity" "topologySpreadConstraints" "containers" "initContainers" "volumes" | toYaml | nindent 6 }}
      initContainers:
        {{- initial $containers | toYaml | nindent 8 }}
      containers:
        {{- list (last $containers) | toYaml | nindent 8 }}
      volumes:
        {{- toYaml $volumes | nindent 8 }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.checks") }}
