{{- $account := .Values.serviceAccount | default dict }}
{{- if $account.create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "stentor.serviceAccount" . | quote }}
  labels: {{- include "stentor.labels" . | nindent 4 }}
  {{- with $account.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- else if $account.annotations }}
{{- fail "serviceAccount.annotations needs serviceAccount.create: the chart does not change an existing account" }}
{{- end }}
