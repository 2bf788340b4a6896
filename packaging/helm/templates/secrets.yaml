{{- if not .Values.cluster.existingSecret }}
{{- $name := include "stentor.clusterSecret" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "stentor.labels" . | nindent 4 }}
{{- /* `helm template` cannot see the Secret, and makes a new authority. Applying that must fail: it would split the cluster. */}}
immutable: true
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- /* Helm writes only this kind of key as PKCS #8, which `stentor cluster certificate` needs. */}}
  {{- $authority := genCAWithKey "stentor-cluster authority" 3650 (genPrivateKey "ed25519") }}
  authority.crt: {{ b64enc $authority.Cert }}
  authority.key: {{ b64enc $authority.Key }}
  gossip.keys: {{ print (randBytes 32) "\n" | b64enc }}
  {{- end }}
{{- end }}

{{- range $host := .Values.hosts }}
{{- if not (or .tlsSecret $.Values.certificates.secret) }}
{{- $name := include "stentor.tlsSecret" (list $ .) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "stentor.labels" $ | nindent 4 }}
type: kubernetes.io/tls
data:
  {{- with (lookup "v1" "Secret" $.Release.Namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $made := genSelfSignedCertWithKey $host.domain nil (list $host.domain (print "*." $host.domain)) 3650 (genPrivateKey "ecdsa") }}
  tls.crt: {{ b64enc $made.Cert }}
  tls.key: {{ b64enc $made.Key }}
  {{- end }}
{{- end }}
{{- end }}
