{{/* The name of the release's objects. It leaves room for their endings, and for a member's number. */}}
{{- define "stentor.name" -}}
{{- $name := .Release.Name | replace "." "-" -}}
{{- ternary $name (print "stentor-" $name) (contains "stentor" $name) | trunc 52 | trimAll "-" -}}
{{- end -}}

{{- define "stentor.selector" -}}
app.kubernetes.io/name: stentor
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "stentor.labels" -}}
{{ include "stentor.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ print .Chart.Name "-" .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* The pods' ServiceAccount. Empty for the namespace's default. */}}
{{- define "stentor.serviceAccount" -}}
{{- with .Values.serviceAccount -}}
{{- .name | default (ternary (include "stentor.name" $) "" (not (empty .create))) -}}
{{- end -}}
{{- end -}}

{{/* The Secret with the cluster's authority and gossip keys. */}}
{{- define "stentor.clusterSecret" -}}
{{- .Values.cluster.existingSecret | default (print (include "stentor.name" .) "-cluster") -}}
{{- end -}}

{{/* The Secret with the certificate of a host. The argument is a list of the chart's context and the host. */}}
{{- define "stentor.tlsSecret" -}}
{{- $host := last . -}}
{{- $host.tlsSecret | default (print (include "stentor.name" (first .)) "-tls-" ($host.domain | sha256sum | trunc 8)) -}}
{{- end -}}

{{/* Not empty if a host has certificate files. The argument is the same. */}}
{{- define "stentor.hasFiles" -}}
{{- if or (last .).tlsSecret (not (first .).Values.certificates.secret) }}true{{ end -}}
{{- end -}}

{{/* Not empty if the members answer the challenges of a certificate authority. */}}
{{- define "stentor.hasAcme" -}}
{{- if and .Values.ports.acme (dig "acme" "directory" "" (.Values.settings | default dict)) }}true{{ end -}}
{{- end -}}

{{- define "stentor.image" -}}
{{- print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote -}}
{{- end -}}

{{/* The address families of a Service. */}}
{{- define "stentor.ipFamilies" -}}
ipFamilies: {{ toJson .Values.ipFamilies }}
ipFamilyPolicy: {{ ternary "SingleStack" "RequireDualStack" (eq (len .Values.ipFamilies) 1) }}
{{- end -}}
