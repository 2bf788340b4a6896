{{- $name := include "stentor.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "stentor.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  {{- include "stentor.ipFamilies" . | nindent 2 }}
  selector: {{- include "stentor.selector" . | nindent 4 }}
  ports:
    {{- range $port, $number := pick .Values.ports "clients" "clients-tls" "servers" "servers-tls" "web" }}
    {{- if $number }}
    - { name: {{ $port }}, port: {{ dig $port $number ($.Values.service.ports | default dict) }}, targetPort: {{ $port }} }
    {{- end }}
    {{- end }}
    {{- if include "stentor.hasAcme" . }}
    - { name: acme, port: 80, targetPort: acme }
    {{- end }}
---
# A name for each member, also while it is not ready. Members do not use it: they find each other in the database.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels: {{- include "stentor.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  {{- include "stentor.ipFamilies" . | nindent 2 }}
  selector: {{- include "stentor.selector" . | nindent 4 }}
  ports:
    - { name: metrics, port: {{ .Values.ports.metrics }}, targetPort: metrics }
{{- range $port, $number := pick .Values.ports "admin" "components" }}
{{- if $number }}
---
# Not at the load balancer: components connect without TLS, and the console and the API are not for the public.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $port }}
  labels: {{- include "stentor.labels" $ | nindent 4 }}
spec:
  {{- include "stentor.ipFamilies" $ | nindent 2 }}
  selector: {{- include "stentor.selector" $ | nindent 4 }}
  ports:
    - { name: {{ $port }}, port: {{ $number }}, targetPort: {{ $port }} }
{{- end }}
{{- end }}
