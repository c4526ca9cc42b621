{{/* Before an upgrade or a rollback changes anything, a Job for the nodes and one for the lookup daemons check the new
     configuration. They run what new pods run first: the init containers, up to the one that checks. A Secret has the
     new files, since the old ones are still in use. */}}
{{- define "natter.checks" }}
{{- $isUpgrade := and .Release.IsUpgrade (eq .Values.checkConfig "upgrade") }}
{{- if or $isUpgrade (eq .Values.checkConfig "always") }}
{{- $name := printf "%s-check" (include "natter.name" .) }}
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
  {{- include "natter.newFiles" . | nindent 2 }}
{{- range $component, $template := dict "node" "natter.nodes" "lookupd" "natter.lookupd" }}
{{- $pod := dig "spec" "template" dict (include "natter.objects" (list $ $template) | fromYaml) }}

{{- $containers := list }}
{{- range ($pod.spec).initContainers }}
{{- if ne (last $containers | default dict).name "check-configuration" }}{{ $containers = append $containers . }}{{ end }}
{{- end }}

{{- $volumes := list }}
{{- range ($pod.spec).volumes }}
{{- if or (eq .name "configuration") (and (eq .name "access") (not $.Values.accessSecret)) }}
{{- $volumes = append $volumes (dict "name" .name "secret" (dict "secretName" $name)) }}
{{- else }}
{{- $volumes = append $volumes . }}
{{- end }}
{{- end }}

{{- /* If this upgrade creates something that the pod needs, such as a certificate, only the new nodes can check. */}}
{{- if and $containers (not (include "natter.missingForCheck" (list $ $template))) }}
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
      {{- with ($pod.spec.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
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

{{/* The objects that the check of an upgrade would wait for, because they do not exist yet, such as "Secret shop".
     Optional ones do not count. Takes (list $ "natter.nodes"), or "natter.lookupd". */}}
{{- define "natter.missingForCheck" -}}
{{- $root := first . -}}
{{- if and $root.Release.IsUpgrade (eq $root.Values.checkConfig "upgrade") -}}
{{- $pod := dig "spec" "template" "spec" dict (include "natter.objects" . | fromYaml) -}}
{{- $sources := list -}}
{{- range $pod.volumes -}}
{{- if not (or (eq .name "configuration") (and (eq .name "access") (not $root.Values.accessSecret))) -}}
{{- $sources = concat $sources ((.projected).sources | default (list .)) -}}
{{- end -}}
{{- end -}}
{{- range $pod.initContainers -}}
{{- $sources = concat $sources (.envFrom | default list) -}}
{{- range .env }}{{ $sources = append $sources (.valueFrom | default dict) }}{{ end -}}
{{- end -}}
{{- $needed := list -}}
{{- with $pod.serviceAccountName }}{{ $needed = append $needed (list "ServiceAccount" .) }}{{ end -}}
{{- range $sources -}}
{{- range $kind, $source := dict "ConfigMap" (coalesce .configMap .configMapRef .configMapKeyRef) "Secret" (coalesce .secret .secretRef .secretKeyRef) -}}
{{- if and $source (not $source.optional) }}{{ $needed = append $needed (list $kind ($source.secretName | default $source.name)) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $missing := list -}}
{{- /* The Secrets with generated passwords are created before. */ -}}
{{- range without (uniq $needed) (list "Secret" (include "natter.secretName" $root)) (list "Secret" (include "natter.newClientSecret" $root)) -}}
{{- if not (lookup "v1" (first .) (include "natter.namespace" $root) (last .)) }}{{ $missing = append $missing (join " " .) }}{{ end -}}
{{- end -}}
{{- join ", " $missing -}}
{{- end -}}
{{- end }}
