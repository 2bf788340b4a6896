{{/* stentor.toml, the same for all members. A member's name, addresses and certificate are in its environment. */}}
{{- define "stentor.settings" -}}
{{- $at := dict -}}
{{- range $name, $port := .Values.ports -}}
  {{- $addresses := list -}}
  {{- range $.Values.ipFamilies -}}
    {{- if $port -}}
      {{- $addresses = append $addresses (printf "%s:%d" (ternary "[::]" "0.0.0.0" (eq . "IPv6")) (int $port)) -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $at $name $addresses -}}
{{- end -}}

{{- $listen := dict "c2s" $at.clients "c2s_tls" (get $at "clients-tls") -}}
{{- with .Values.service.proxyProtocolFrom -}}
  {{- $_ := merge $listen (dict "load_balancers" . "load_balanced" (list "clients" "servers" "web")) -}}
{{- end -}}

{{- $federation := dict "listen" $at.servers "listen_tls" (get $at "servers-tls") -}}
{{- $_ := set $federation "enabled" (not (empty (or $federation.listen $federation.listen_tls))) -}}

{{- $web := dict "listen" $at.web -}}
{{- if .Values.uploads.existingClaim }}{{ $_ := set $web "uploads" "/srv/uploads" }}{{ end -}}
{{- /* Links must name the port of the Service. The server accepts only ASCII in this setting. */ -}}
{{- $webPort := dig "web" .Values.ports.web (.Values.service.ports | default dict) | int -}}
{{- $domain := (first .Values.hosts).domain -}}
{{- if and $at.web (ne $webPort (int .Values.ports.web)) (regexMatch "^[[:ascii:]]+$" $domain) -}}
  {{- $_ := set $web "public_url" (printf "https://%s:%d" $domain $webPort | trimSuffix ":443") -}}
{{- end -}}

{{- if contains "password=" (lower .Values.database.url) -}}
  {{- fail "database.url has a password, which would be in a ConfigMap: remove it, and set database.password" -}}
{{- end -}}
{{- $store := dict "engine" (ternary "mongodb" "postgres" (hasPrefix "mongodb" .Values.database.url)) "url" .Values.database.url -}}
{{- if .Values.database.password }}{{ $_ := set $store "password_file" "database.password" }}{{ end -}}
{{- if .Values.database.authority }}{{ $_ := set $store "authority" "database.crt" }}{{ end -}}

{{- $id := .Values.cluster.id | default (print .Release.Namespace "-" (include "stentor.name" .) | trunc 63 | trimAll "-") -}}
{{- $cluster := dict "id" $id "authority" "cluster/authority.crt" "gossip_keys" "cluster/gossip.keys" -}}

{{- $sections := dict "listen" $listen "federation" $federation "web" $web "store" $store "cluster" $cluster
  "components" (dict "listen" $at.components) "http" (dict "listen" $at.metrics) -}}
{{- if .Values.certificates.secret }}{{ $_ := set $sections "tls" (dict "secret_file" "certificates.secret") }}{{ end -}}
{{- with .Values.ports.admin -}}
  {{- /* The load balancer lacks this port, so links to the console lead to `kubectl port-forward`. */ -}}
  {{- $_ := set $sections "admin" (dict "listen" $at.admin "public_url" (printf "https://127.0.0.1:%d" (int .))) -}}
{{- end -}}
{{- if dig "acme" "directory" "" (.Values.settings | default dict) -}}
  {{- if not (and .Values.certificates.secret .Values.ports.acme) }}{{ fail "settings.acme needs certificates.secret and ports.acme" }}{{ end -}}
  {{- $_ := set $sections "acme" (dict "listen" $at.acme) -}}
{{- end -}}
{{- $_ := mergeOverwrite $sections (deepCopy (.Values.settings | default dict)) -}}

{{- /* No domain may store a file in a member's own folder, which ends with its pod. 0 would mean no limit. */ -}}
{{- $sharesUploads := or .Values.uploads.existingClaim (dig "s3" "bucket" "" $sections) -}}
{{- if not $sharesUploads }}{{ $_ := set $sections.web "uploads_bytes_max" 1 }}{{ end -}}

data = "/var/lib/stentor/data"
{{- range .Values.hosts }}
  {{- $files := print "certificates/" .domain }}
  {{- $host := dict "domain" .domain }}
  {{- if include "stentor.hasFiles" (list $ .) }}
    {{- $_ := merge $host (dict "certificate" (print $files ".crt") "key" (print $files ".key")) }}
  {{- end }}
  {{- $_ := mergeOverwrite $host (deepCopy (.settings | default dict)) }}
  {{- if not $sharesUploads }}
    {{- if dig "upload" "file_bytes_max" 0 $host }}
      {{- fail (print "uploads of " .domain " need storage that all cluster members share: set uploads.existingClaim or settings.s3") }}
    {{- end }}
    {{- $_ := set $host "upload" (dict "file_bytes_max" 0) }}
  {{- end }}

[[host]]
  {{- include "stentor.tomlLines" $host }}
{{- end }}
{{- range $name, $section := $sections }}
  {{- if kindIs "slice" $section }}
    {{- range $section }}

[[{{ $name }}]]
      {{- include "stentor.tomlLines" . }}
    {{- end }}
  {{- else }}

[{{ $name }}]
    {{- include "stentor.tomlLines" $section }}
  {{- end }}
{{- end }}
{{- end -}}

{{- define "stentor.tomlLines" -}}
{{- range $key, $value := . }}
{{ include "stentor.tomlPair" (list $key $value) }}
{{- end }}
{{- end -}}

{{/* A key and its value. Helm's toToml would write 600 as 600.0, which no setting accepts. */}}
{{- define "stentor.tomlPair" -}}
{{- $key := first . -}}
{{- $value := last . -}}
{{- ternary $key (toJson $key) (regexMatch "^[a-z0-9_]+$" $key) }} = {{ if kindIs "map" $value -}}
  {{- $pairs := list -}}
  {{- range $inner, $of := $value }}{{ $pairs = append $pairs (include "stentor.tomlPair" (list $inner $of)) }}{{ end -}}
  { {{ join ", " $pairs }} }
{{- else -}}
  {{- toJson $value -}}
{{- end -}}
{{- end -}}
