{{- define "natter.access" }}
{{- if not .Values.accessSecret }}
# Users and accounts. It exists even without any, so that the first ones need no new pods.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "natter.accessSecretName" . }}
  labels:
    {{- include "natter.labels" (dict "root" .) | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: PruneLast=true # old pods need it until the update is complete
type: Opaque
stringData:
  access.conf: |
    # authorization and accounts of the nodes
    {{- pick .Values.config "authorization" "accounts" | include "natter.conf" | trimPrefix "\n" | nindent 4 }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.access") }}
