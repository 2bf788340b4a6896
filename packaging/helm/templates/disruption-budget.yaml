apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "stentor.name" . }}
  labels: {{- include "stentor.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ int .Values.maxUnavailable }}
  # A member that does not start must not hold up the draining of its node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "stentor.selector" . | nindent 6 }}
