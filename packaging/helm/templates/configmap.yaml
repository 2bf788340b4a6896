apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "stentor.name" . }}
  labels: {{- include "stentor.labels" . | nindent 4 }}
data:
  stentor.toml: | {{- include "stentor.settings" . | nindent 4 }}
