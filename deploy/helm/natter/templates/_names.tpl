{{/* Names, labels and images. */}}

{{/* An alias of the chart changes .Chart.Name, so two of them select different pods. */}}
{{- define "natter.app" }}{{ .Values.nameOverride | default .Chart.Name | lower }}{{ end }}

{{/* 45 characters leave room for "-lookupd" and the hashes in the names of pods. */}}
{{- define "natter.name" -}}
{{- $app := include "natter.app" . -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $app) (contains $app .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{- define "natter.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end }}

{{- define "natter.secretName" -}}
{{- .Values.existingSecret | default (printf "%s-passwords" (include "natter.name" .)) -}}
{{- end }}

{{- define "natter.accessSecretName" -}}
{{- .Values.accessSecret | default (printf "%s-access-%s" (include "natter.name" .) (include "natter.digest" (dict "root" . "component" "node"))) -}}
{{- end }}

{{/* Takes (dict "root" $ "component" "node"), or "lookupd". */}}
{{- define "natter.configMapName" -}}
{{ include "natter.name" .root }}-{{ .component }}-{{ include "natter.digest" . }}
{{- end }}

{{/* A digest of the pod template of a component. It ends the names of the objects with the configuration, so each
     template has its own. An old pod then never reads options that need the files, variables or image of a new one.
     Takes the same. The template contains these names, too: while it is rendered here, the digest is "0". */}}
{{- define "natter.digest" -}}
{{- $key := printf "natter.digest.%s" .component -}}
{{- if not (hasKey .root $key) -}}
{{- $_ := set .root $key "0" -}}
{{- $_ = set .root $key (include "natter.podTemplate" . | sha256sum | trunc 10) -}}
{{- end -}}
{{- get .root $key -}}
{{- end }}

{{- define "natter.withoutDigest" -}}
{{- regexReplaceAll "-[0-9a-f]{10}$" . "" -}}
{{- end }}

{{/* Name of the Secret with a certificate. Takes (dict "root" $ "for" "clients"), "cluster" or "leafnodes". */}}
{{- define "natter.certificateSecretName" -}}
{{- (index .root.Values.tls .for).secretName | default (printf "%s-%s-tls" (include "natter.name" .root) .for) -}}
{{- end }}

{{/* Labels that select the pods of a component. Takes (dict "root" $ "component" "node"), or "lookupd". */}}
{{- define "natter.selector" -}}
app.kubernetes.io/name: {{ include "natter.app" .root }}
app.kubernetes.io/instance: {{ .root.Release.Name }}
{{- with .component }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{/* Labels of an object. Takes the same, or no component. */}}
{{- define "natter.labels" -}}
{{- merge (include "natter.ownLabels" . | fromYaml) .root.Values.labels .root.Values.global.labels | toYaml -}}
{{- end }}

{{- define "natter.ownLabels" -}}
{{ include "natter.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
helm.sh/chart: {{ .root.Chart.Name }}-{{ .root.Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Takes (dict "root" $ "image" .Values.image). */}}
{{- define "natter.image" -}}
{{- $hasRegistry := regexMatch "^(localhost|[^/]*[.:][^/]*)/" .image.repository -}}
{{- with .root.Values.global.image.registry }}{{ if not $hasRegistry }}{{ . }}/{{ end }}{{ end -}}
{{- if .image.digest -}}
{{ .image.repository }}@{{ .image.digest }}
{{- else -}}
{{ .image.repository }}:{{ .image.tag | default .root.Chart.AppVersion }}
{{- end -}}
{{- end }}

{{/* The CLI's image. By default, its name is derived from the server image. */}}
{{- define "natter.cliImage" -}}
{{- $image := deepCopy .Values.cliImage -}}
{{- $_ := set $image "repository" ($image.repository | default (printf "%s-cli" .Values.image.repository)) -}}
{{- $_ := set $image "tag" ($image.tag | default .Values.image.tag) -}}
{{- include "natter.image" (dict "root" . "image" $image) -}}
{{- end }}

{{/* The name of the Service that nodes advertise. The suffix .svc makes it differ from the name in the clients' URL,
     because nats.go waits 2 s before it reconnects if it knows only one address. Certificates that the chart does not
     request may lack that name, so the suffix is omitted for them, and for included files, which may set one. */}}
{{- define "natter.advertisedHost" -}}
{{- $hasSecret := and .Values.tls.clients.enabled .Values.tls.clients.secretName -}}
{{- $hasFile := pick .Values.config "tls" "websocket" | toJson | contains "cert_file" -}}
{{- $suffix := or $hasSecret $hasFile .Values.config.include | empty | ternary ".svc" "" -}}
{{ include "natter.name" . }}.{{ include "natter.namespace" . }}{{ $suffix }}
{{- end }}

{{/* All names of a Service within the Kubernetes cluster, as a YAML list. Takes (dict "root" $ "service" NAME). */}}
{{- define "natter.serviceNames" -}}
- {{ .service }}
- {{ .service }}.{{ include "natter.namespace" .root }}
- {{ .service }}.{{ include "natter.namespace" .root }}.svc
- {{ .service }}.{{ include "natter.namespace" .root }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}
