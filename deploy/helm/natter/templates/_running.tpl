{{/* Compares the new servers with those that run, and refuses a change after which they could not connect to each
     other. All of this needs `lookup`, so it does nothing where Helm cannot ask Kubernetes. */}}

{{/* Finds the pods of nodes and lookup daemons of this release, and stores them in the root as "natter.pods". The key
     stays unset if Helm cannot ask Kubernetes. Takes the root. */}}
{{- define "natter.findPods" -}}
{{- if not (hasKey . "natter.pods") -}}
{{- range $namespace := list (include "natter.namespace" .) .Release.Namespace | uniq -}}
{{- with lookup "v1" "Pod" $namespace "" -}}
{{- $pods := get $ "natter.pods" | default list -}}
{{- range $pod := .items -}}
{{- $labels := $pod.metadata.labels | default dict -}}
{{- $component := get $labels "app.kubernetes.io/component" -}}
{{- $chart := dig "annotations" "natter/chart" "" $pod.metadata -}}
{{- if and (eq $chart $.Chart.Name) (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (has $component (list "node" "lookupd")) -}}
{{- $pods = append $pods (set $pod "component" $component) -}}
{{- end -}}
{{- end -}}
{{- $_ := set $ "natter.pods" $pods -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Whether a pod may have clients: it is ready, or is moving them to others before it stops. Takes the pod. */}}
{{- define "natter.isServing" -}}
{{- if and .metadata.deletionTimestamp (eq (dig "status" "phase" "" .) "Running") }}true{{ end -}}
{{- range dig "status" "conditions" list . }}{{ if and (eq .type "Ready") (eq .status "True") }}true{{ end }}{{ end -}}
{{- end }}

{{/* A file of a pod, as JSON: "source" names its Secret or ConfigMap, and "text" is empty if that does not exist. Both
     are missing for other kinds of volumes. Takes (dict "pod" POD "path" PATH). */}}
{{- define "natter.fileOfPod" -}}
{{- $file := dict -}}
{{- $mounted := "" -}}
{{- range .pod.spec.containers -}}
{{- if eq .name $.pod.component -}}
{{- range .volumeMounts }}{{ if eq (toString .mountPath | clean) (dir $.path) }}{{ $mounted = .name }}{{ end }}{{ end -}}
{{- end -}}
{{- end -}}
{{- range $volume := .pod.spec.volumes -}}
{{- with and (eq $volume.name $mounted) (or $volume.secret $volume.configMap) -}}
{{- $kind := empty $volume.secret | ternary "ConfigMap" "Secret" -}}
{{- $name := .secretName | default .name -}}
{{- $key := base $.path -}}
{{- range .items }}{{ if eq .path (base $.path) }}{{ $key = .key }}{{ end }}{{ end -}}
{{- $text := lookup "v1" $kind $.pod.metadata.namespace $name | dig "data" $key "" -}}
{{- $file = dict "source" (printf "%s %s" $kind $name) "text" (eq $kind "Secret" | ternary (b64dec $text) $text) -}}
{{- end -}}
{{- end -}}
{{- toJson $file -}}
{{- end }}

{{/* How a server logs in to others, as JSON: the "name" of its cluster, "tls" (off, optional or required), and the
     paths "password_file", "ca_file" and "cert_file". Takes the text of its configuration, from "natter.conf". */}}
{{- define "natter.login" -}}
{{- $block := regexFind "(?ms)^cluster: \\{$.*?^\\}" . -}}
{{- $login := dict "tls" "off" -}}
{{- range $option := list "name" "password_file" "ca_file" "cert_file" -}}
{{- $_ := set $login $option (regexFind (printf "(?m)^ +%s: .*" $option) $block | trim | trimPrefix (printf "%s: " $option) | trimAll "\"") -}}
{{- end -}}
{{- if $login.cert_file -}}
{{- $_ := set $login "tls" (contains "\n  allow_non_tls: true" $block | ternary "optional" "required") -}}
{{- end -}}
{{- toJson $login -}}
{{- end }}

{{/* The same for the new servers of a component. Takes (dict "root" $ "component" "node"), or "lookupd". */}}
{{- define "natter.newLogin" -}}
{{- include "natter.options" . | fromYaml | include "natter.conf" | include "natter.login" -}}
{{- end }}

{{/* Whether two lists have an item in common. Takes (list A B). */}}
{{- define "natter.overlap" -}}
{{- range compact (first .) }}{{ if has . (last $) }}true{{ end }}{{ end -}}
{{- end }}

{{/* Says why a new pod could not connect to a running one, or prints nothing. Takes (dict "old" POD "new" POD). Each
     pod has its "login". */}}
{{- define "natter.obstacle" -}}
{{- $old := .old.login -}}
{{- $new := .new.login -}}
{{- $pod := .old.metadata.name -}}
{{- $files := dict -}}
{{- range $side, $server := . -}}
{{- range $option := list "password_file" "ca_file" "cert_file" -}}
{{- $_ := set $files (printf "%s_%s" $side $option) (include "natter.fileOfPod" (dict "pod" $server "path" (get $server.login $option)) | fromJson) -}}
{{- end -}}
{{- end -}}
{{- if ne $old.name $new.name -}}
clusterName: the pod {{ $pod }} is in the cluster {{ $old.name }}, and would refuse servers of {{ $new.name }}. Set clusterName to {{ $old.name }}, or stop all servers first
{{- else if and (eq $old.tls "off") (eq $new.tls "required") -}}
tls.cluster: the pod {{ $pod }} runs without TLS, so switch TLS on in two steps. 1. Upgrade with tls.cluster.enabled=true and tls.cluster.allowNonTLS=true, and wait until all old pods have gone. 2. Upgrade with tls.cluster.allowNonTLS=false
{{- else if and (eq $old.tls "required") (eq $new.tls "off") -}}
tls.cluster: the pod {{ $pod }} requires TLS, so switch TLS off in two steps. 1. Upgrade with tls.cluster.enabled=true and tls.cluster.allowNonTLS=true, and wait until all old pods have gone. 2. Upgrade with tls.cluster.enabled=false
{{- else -}}
{{- include "natter.passwordObstacle" $files | default (include "natter.certificateObstacle" $files) | default (include "natter.operatorObstacle" .) -}}
{{- end -}}
{{- end }}

{{/* Nodes with different system accounts share no accounts. Takes the same. */}}
{{- define "natter.operatorObstacle" -}}
{{- if eq .old.component .new.component -}}
{{- $old := include "natter.fileOfPod" (dict "pod" .old "path" "/etc/natter/operator/operator.conf") | fromJson -}}
{{- $new := include "natter.fileOfPod" (dict "pod" .new "path" "/etc/natter/operator/operator.conf") | fromJson -}}
{{- $keys := list -}}
{{- range list $old $new -}}
{{- $keys = append $keys (regexFind "(?m)^\\s*system_account\\b.*" (.text | default "") | regexFind "A[A-Z2-7]{55}") -}}
{{- end -}}
{{- if or (ne (empty $old.source) (empty $new.source)) (eq (compact $keys | uniq | len) 2) -}}
operatorSecret: the pod {{ .old.metadata.name }} has other accounts, so its clients could not use the new nodes. Install another release, or stop all servers first
{{- end -}}
{{- end -}}
{{- end }}

{{- define "natter.passwordObstacle" -}}
{{- $old := .old_password_file -}}
{{- $new := .new_password_file -}}
{{- if and $old.text $new.source (not (include "natter.overlap" (list (regexSplit "\r?\n" $old.text -1) (regexSplit "\r?\n" $new.text -1)))) -}}
existingSecret: the {{ $new.source }} has no cluster-password in common with the {{ $old.source }}, which the running servers use. 1. Copy the present password into the new Secret. 2. Upgrade. 3. Change the password there
{{- end -}}
{{- end }}

{{/* Helm cannot verify a signature. So either the certificate stays, and a CA with it, or all CAs stay. */}}
{{- define "natter.certificateObstacle" -}}
{{- if and .old_ca_file.text .new_ca_file.source -}}
{{- $old := regexFindAll "BEGINCERTIFICATE-+[^-]+" (nospace .old_ca_file.text) -1 | uniq | sortAlpha -}}
{{- $new := regexFindAll "BEGINCERTIFICATE-+[^-]+" (nospace .new_ca_file.text) -1 | uniq | sortAlpha -}}
{{- $keepsCertificate := eq (toString .old_cert_file.text) (toString .new_cert_file.text) -}}
{{- if not (or (eq (toJson $old) (toJson $new)) (and $keepsCertificate (include "natter.overlap" (list $old $new)))) -}}
tls.cluster: the {{ .new_ca_file.source }} does not have the same CA certificates as the {{ .old_ca_file.source }}, which the running servers use. 1. Put the old and the new CA certificate into both. 2. Upgrade. 3. Remove the old CA certificate when all old pods have gone. If cert-manager should create the new Secret, switch TLS off and on again instead
{{- end -}}
{{- end -}}
{{- end }}

{{/* The name of the ConfigMap with the configuration of a pod. */}}
{{- define "natter.configMapOfPod" -}}
{{- range .spec.volumes }}{{ if eq .name "configuration" }}{{ dig "configMap" "name" "" . }}{{ end }}{{ end -}}
{{- end }}

{{/* Whether a pod may have other configuration files than those of this revision. After a failed upgrade, it may not
     have got those that Kubernetes stores. Takes the root. */}}
{{- define "natter.changesFiles" -}}
{{- $previous := lookup "v1" "Secret" .Release.Namespace (printf "sh.helm.release.v1.%s.v%d" .Release.Name (sub .Release.Revision 1)) -}}
{{- if eq (dig "metadata" "labels" "status" "" $previous) "failed" }}true{{ end -}}
{{- $new := include "natter.newFiles" . | fromYaml -}}
{{- $pods := dict -}}
{{- range get . "natter.pods" }}{{ $_ := set $pods (include "natter.configMapOfPod" .) . }}{{ end -}}
{{- range $pod := $pods -}}
{{- range $path := list (printf "/etc/natter/configuration/%s.conf" $pod.component) "/etc/natter/access/access.conf" -}}
{{- $old := (include "natter.fileOfPod" (dict "pod" $pod "path" $path) | fromJson).text -}}
{{- if and $old (hasKey $new (base $path)) (ne (trim $old) (get $new (base $path) | trim)) }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "natter.refuse" -}}
{{- if . }}{{ fail (printf "%s. See docs/reference/helm.md" .) }}{{ end -}}
{{- end }}

{{/* Refuses to generate a Secret again while servers use its passwords. Takes (list $ NAME). */}}
{{- define "natter.checkUnused" -}}
{{- include "natter.findPods" (first .) -}}
{{- range get (first .) "natter.pods" | default list -}}
{{- if and (include "natter.isServing" .) (contains (last $ | quote) (toJson .spec)) -}}
{{- include "natter.refuse" (printf "the Secret %s is missing, and the pod %s would refuse new passwords. Restore the Secret, or stop all servers first" (last $) .metadata.name) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Refuses to delete running servers, since their entry in `merge` may only be commented out. Takes the root. */}}
{{- define "natter.checkKept" -}}
{{- include "natter.findPods" . -}}
{{- range get . "natter.pods" | default list -}}
{{- $key := print "Deployment/" .component -}}
{{- if and (include "natter.isServing" .) (kindIs "invalid" (get $.Values.merge $key)) -}}
{{- include "natter.refuse" (printf "merge.%s: it has no entries, which would delete the running pod %s. Remove the key, or delete the Deployment first" $key .metadata.name) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Refuses an upgrade that cannot work. Takes the root. */}}
{{- define "natter.checkChange" -}}
{{- include "natter.findPods" . -}}
{{- $namespace := include "natter.namespace" . -}}
{{- /* One pod stands for all with the same ConfigMap. */ -}}
{{- $running := dict -}}
{{- range get . "natter.pods" | default list -}}
{{- if include "natter.isServing" . }}{{ $_ := set $running (include "natter.configMapOfPod" .) . }}{{ end -}}
{{- end -}}
{{- range $configMap, $old := omit $running "" -}}
{{- $path := printf "/etc/natter/configuration/%s.conf" $old.component -}}
{{- $text := (include "natter.fileOfPod" (dict "pod" $old "path" $path) | fromJson).text | default "" -}}
{{- $_ := set $old "login" (include "natter.login" $text | fromJson) -}}
{{- range $component := list "node" "lookupd" -}}
{{- $args := dict "root" $ "component" $component -}}
{{- with include "natter.podTemplate" $args | fromJson -}}
{{- $new := dict "component" $component "metadata" (dict "namespace" $namespace) "spec" .spec "login" (include "natter.newLogin" $args | fromJson) -}}
{{- $isRenamed := ne (include "natter.withoutDigest" $configMap) (include "natter.configMapOfPod" $new | include "natter.withoutDigest") -}}
{{- if or (ne $old.metadata.namespace $namespace) (and (eq $component $old.component) $isRenamed) -}}
{{- include "natter.refuse" (printf "nameOverride, fullnameOverride, namespaceOverride: Helm would delete the Services and all pods at once, such as %s in the namespace %s. Keep the names, or stop all servers first" $old.metadata.name $old.metadata.namespace) -}}
{{- else if and $old.login.name (has "node" (list $component $old.component)) -}}
{{- include "natter.obstacle" (dict "old" $old "new" $new) | include "natter.refuse" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- with .Values.external -}}
{{- if and (eq .type "LoadBalancer") .loadBalancerClass -}}
{{- $name := printf "%s-external" (include "natter.name" $) -}}
{{- $spec := lookup "v1" "Service" $namespace $name | dig "spec" dict -}}
{{- if and (eq (get $spec "type") .type) (ne (get $spec "loadBalancerClass") .loadBalancerClass) -}}
{{- include "natter.refuse" (printf "external.loadBalancerClass: Kubernetes cannot change the class of a load balancer. Delete the Service %s first" $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
