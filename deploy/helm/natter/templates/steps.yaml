{{/* _running.tpl refuses an upgrade that needs steps. But `helm rollback` renders nothing, and Argo CD cannot look at
     the pods. For these, a ConfigMap records the name of the cluster and its use of TLS, and a Job compares the record
     with its own revision. The image has no shell, so the Job lets natter-node check a file that is named after the
     record. Only the files of records that can precede this revision exist.

     `helm upgrade --wait` waits only for new pods, so two more Jobs keep it from returning too early. Each runs an idle
     node, which a failing probe ends with the status 0:

     old-pods   ends the first step of switching TLS, and lasts as long as a pod may need to stop. Otherwise the second
                step would cut off the clients of the last old pod.
     reload     lasts until the servers have reloaded changed files. A kubelet updates the files of each pod every 60 to
                90 seconds. It does so earlier only if the pod changes, and Helm cannot change running pods. */}}
{{- include "natter.restoreDefaults" . }}
{{- include "natter.check" . }}
{{- include "natter.checkKept" . }}
{{- include "natter.checkChange" . }}
{{- define "natter.steps" }}
{{- include "natter.findPods" . }}
{{- $name := include "natter.name" . }}
{{- $node := dict "root" . "component" "node" }}
{{- $login := include "natter.newLogin" $node | fromJson }}
{{- $record := printf "clusterName=%s,tls.cluster=" (urlquery $login.name) }}
# The chart compares the next revision with this.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-deployed
  labels:
    {{- include "natter.labels" (dict "root" .) | nindent 4 }}
data:
  cluster: {{ print $record $login.tls | quote }}
  clients: {{ include "natter.lacksLogin" (dict "root" . "port" (include "natter.port" (list . "nats") | fromYaml)) | empty | ternary "authenticated" "anonymous" }}
{{- $seesPods := hasKey . "natter.pods" }}
{{- $pod := include "natter.podTemplate" $node | fromJson }}
{{- if and $pod (or (eq .Values.checkConfig "always") (and $seesPods (eq .Values.checkConfig "upgrade"))) }}
{{- $container := include "natter.container" $node | fromYaml }}
{{- $excluded := get (dict "off" "required" "required" "off") $login.tls }}
{{- $waitSeconds := dict "old-pods" ($pod.spec.terminationGracePeriodSeconds | default 30 | int) "reload" 100 }}
{{- $hooks := dict "check-steps" ($seesPods | ternary "pre-rollback" "pre-upgrade") "reload" "post-rollback" }}
{{- if or (not $seesPods) (include "natter.changesFiles" .) }}{{ $_ := set $hooks "reload" "post-upgrade,post-rollback" }}{{ end }}
{{- if eq $login.tls "optional" }}{{ $_ := set $hooks "old-pods" "post-upgrade" }}{{ end }}
{{- range $job, $hook := $hooks }}
{{- $seconds := get $waitSeconds $job | default 0 }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}
  labels:
    {{- include "natter.labels" (dict "root" . "component" "check") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add 240 $seconds }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- merge (dict "app.kubernetes.io/component" "check" "sidecar.istio.io/inject" "false") $pod.metadata.labels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "linkerd.io/inject" "disabled" "natter/valid-file" "port: 4222") .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- omit $pod.spec "affinity" "topologySpreadConstraints" "containers" "initContainers" "volumes" | toYaml | nindent 6 }}
      {{- with ($pod.spec.affinity).nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: {{ $job }}
          {{- pick $container "image" "imagePullPolicy" "command" "securityContext" | toYaml | nindent 10 }}
          {{- if $seconds }}
          args: [--addr, 127.0.0.1]
          livenessProbe: {tcpSocket: {port: 1}, initialDelaySeconds: {{ $seconds }}, periodSeconds: 1, failureThreshold: 1}
          {{- else }}
          args: [-t, -c, /this-change-needs-steps/from/$(DEPLOYED)]
          {{- end }}
          env:
            - name: DEPLOYED
              valueFrom: {configMapKeyRef: {name: {{ $name }}-deployed, key: cluster, optional: true}}
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {{ $container.resources.limits | default dict | toJson }}
          volumeMounts: [{name: records, mountPath: /this-change-needs-steps/from, readOnly: true}]
      volumes:
        - name: records
          downwardAPI:
            items:
              {{- /* Without a record, Kubernetes leaves the variable as it is written. */}}
              - {path: $(DEPLOYED), fieldRef: {fieldPath: "metadata.annotations['natter/valid-file']"}}
              {{- range without (list "off" "optional" "required") $excluded }}
              - {path: {{ print $record . | quote }}, fieldRef: {fieldPath: "metadata.annotations['natter/valid-file']"}}
              {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- include "natter.objects" (list . "natter.steps") }}
