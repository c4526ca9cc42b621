{{/* Helm removes a key that has no value, such as `config:` with its entries commented out, together with its default.
     This puts the defaults back. Each file includes it first, mostly through "natter.objects". Takes the root. */}}
{{- define "natter.restoreDefaults" -}}
{{- if not (hasKey . "natter.hasDefaults") -}}
{{- $_ := set . "natter.hasDefaults" true -}}
{{- /* Here, null may be meant to remove all limits, so neither reading is safe. */ -}}
{{- range $path := list "podSecurityContext" "resources.limits" "resources.requests" "lookupd.resources.limits" "lookupd.resources.requests" "syncer.resources.limits" "syncer.resources.requests" -}}
{{- $group := $.Values -}}
{{- $keys := splitList "." $path -}}
{{- range $i, $key := $keys -}}
{{- if and (kindIs "map" $group) (not (hasKey $group $key)) (not (has $key (list "lookupd" "syncer"))) -}}
{{- fail (printf "%s: it has no entries; remove the key to get the defaults, or set each entry to null to remove it" (slice $keys 0 (add1 $i) | join ".")) -}}
{{- end -}}
{{- $group = and $group (get $group $key) -}}
{{- end -}}
{{- end -}}
{{- range $path, $default := .Files.Get "files/defaults.yaml" | fromYaml -}}
{{- $group := $.Values -}}
{{- $keys := splitList "." $path -}}
{{- range initial $keys }}{{ $group = get (set $group . (get $group . | default dict)) . }}{{ end -}}
{{- if kindIs "invalid" (index $group (last $keys)) }}{{ $_ = set $group (last $keys) $default }}{{ end -}}
{{- end -}}
{{- /* The templates look into these blocks of options. */ -}}
{{- range $options := list .Values.config .Values.lookupd.config -}}
{{- range list "cluster" "dns" "http" "leafnodes" "mqtt" "redis" "websocket" -}}
{{- if kindIs "invalid" (index $options .) }}{{ $_ = unset $options . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
