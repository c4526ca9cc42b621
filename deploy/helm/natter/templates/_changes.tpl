{{/* Every template prints its objects through "natter.objects", which adds the namespace, `merge` and `patch`. */}}

{{/* Prints the objects that a template defines. Takes (list $ NAME). Objects without changes keep their comments. */}}
{{- define "natter.objects" -}}
{{- $root := first . -}}
{{- include "natter.restoreDefaults" $root -}}
{{- $values := $root.Values -}}
{{- range $text := regexSplit "(?m)^---$" (include (last .) $root) -1 -}}
{{- $text = regexReplaceAllLiteral "(?m)^metadata:$" $text (printf "metadata:\n  namespace: %q" (include "natter.namespace" $root)) -}}
{{- $object := fromYaml $text -}}
{{- $key := include "natter.key" (dict "root" $root "object" $object) -}}
{{- $merge := get (deepCopy $values.merge) $key -}}
{{- if $object.Error -}}
{{- fail $object.Error -}}
{{- else if or (empty $object) (kindIs "invalid" $merge) -}}
{{- /* null removes the object */ -}}
{{- else if or $merge (get $values.patch $key) -}}
{{- include "natter.merge" (dict "into" $object "changes" ($merge | default dict)) -}}
{{- range get (deepCopy $values.patch) $key | default list -}}
{{- $keys := list -}}
{{- range .path | trimPrefix "/" | splitList "/" }}{{ $keys = append $keys (. | replace "~1" "/" | replace "~0" "~") }}{{ end -}}
{{- include "natter.patch" (dict "in" $object "keys" $keys "op" .op "value" .value "where" (printf "patch.%s: %s" $key .path)) -}}
{{- end }}
---
{{ toYaml $object }}
{{- else }}
---
{{ trim $text }}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The name of an object in `merge` and `patch`, such as Deployment/node or Service/api. */}}
{{- define "natter.key" -}}
{{- with .object.metadata -}}
{{ $.object.kind }}/{{ .name | trimPrefix (include "natter.name" $.root) | include "natter.withoutDigest" | trimPrefix "-" | default "node" }}
{{- end -}}
{{- end }}

{{/* Merges the map "changes" into the map "into". null removes a key. Texts, numbers and lists replace the old
     value. */}}
{{- define "natter.merge" -}}
{{- $into := .into -}}
{{- range $key, $value := .changes -}}
{{- if kindIs "invalid" $value -}}
{{- $_ := unset $into $key -}}
{{- else if kindIs "map" $value -}}
{{- if not (kindIs "map" (get $into $key)) }}{{ $_ := set $into $key dict }}{{ end -}}
{{- include "natter.merge" (dict "into" (get $into $key) "changes" $value) -}}
{{- else -}}
{{- $_ := set $into $key $value -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Applies an operation of a JSON Patch (RFC 6902) to the map "in". "keys" is the rest of its path: the key of a
     value, or the key of a list and the number of an item. */}}
{{- define "natter.patch" -}}
{{- $key := first .keys -}}
{{- $rest := rest .keys -}}
{{- $old := get .in $key -}}
{{- if not (or (hasKey .in $key) (and (eq .op "add") (empty $rest))) -}}
{{- fail (printf "%s: there is no %s" .where $key) -}}
{{- else if and (empty $rest) (eq .op "remove") -}}
{{- $_ := unset .in $key -}}
{{- else if empty $rest -}}
{{- $_ := set .in $key .value -}}
{{- else if kindIs "map" $old -}}
{{- include "natter.patch" (dict "in" $old "keys" $rest "op" .op "value" .value "where" .where) -}}
{{- else if kindIs "slice" $old -}}
{{- $number := first $rest -}}
{{- $i := eq $number "-" | ternary (len $old) (atoi $number) -}}
{{- $isAdded := and (eq .op "add") (eq (len $rest) 1) -}}
{{- if or (not (regexMatch "^([0-9]+|-)$" $number)) (ge $i (add (len $old) ($isAdded | ternary 1 0))) -}}
{{- fail (printf "%s: %s has no item %s" .where $key $number) -}}
{{- else if gt (len $rest) 1 -}}
{{- include "natter.patch" (dict "in" (index $old $i) "keys" (rest $rest) "op" .op "value" .value "where" .where) -}}
{{- else -}}
{{- $new := eq .op "remove" | ternary list (list .value) -}}
{{- $_ := set .in $key (concat (slice $old 0 $i) $new (slice $old ($isAdded | ternary $i (add1 $i | int)))) -}}
{{- end -}}
{{- else -}}
{{- fail (printf "%s: %s contains nothing" .where $key) -}}
{{- end -}}
{{- end }}
