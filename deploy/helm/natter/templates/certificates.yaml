{{- define "natter.certificates" }}
{{- $name := include "natter.name" . }}
{{- range $for := list "clients" "cluster" "leafnodes" }}
{{- $tls := index $.Values.tls $for }}
{{- if and $tls.enabled (not $tls.secretName) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $for }}
  labels:
    {{- include "natter.labels" (dict "root" $) | nindent 4 }}
spec:
  secretName: {{ include "natter.certificateSecretName" (dict "root" $ "for" $for) }}
  issuerRef:
    {{- toYaml $.Values.tls.issuerRef | nindent 4 }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth, client auth]
  # Without it, a SelfSigned issuer makes a certificate with an empty subject and issuer, which the servers refuse.
  commonName: {{ $name }}{{ if eq $for "cluster" }}-lookupd{{ end }}
  dnsNames:
    {{- if eq $for "cluster" }}
    {{- include "natter.serviceNames" (dict "root" $ "service" (printf "%s-lookupd" $name)) | nindent 4 }}
    {{- else }}
    {{- include "natter.serviceNames" (dict "root" $ "service" $name) | nindent 4 }}
    {{- if and (eq $for "clients") $.Values.redis.enabled }}
    {{- include "natter.serviceNames" (dict "root" $ "service" (printf "%s-redis" $name)) | nindent 4 }}
    {{- end }}
    {{- $addresses := list }}
    {{- range prepend ($tls.hosts | default list) $.Values.external.host | compact }}
    {{- if regexMatch "^[0-9.]+$|:" . }}
    {{- $addresses = append $addresses (trimAll "[]" .) }}
    {{- else }}
    - {{ . | quote }}
    {{- end }}
    {{- end }}
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.certificates") }}
