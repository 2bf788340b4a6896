{{- $name := include "stentor.name" . -}}
{{- $address := ternary "[$(POD_IP)]" "$(POD_IP)" (eq (first .Values.ipFamilies) "IPv6") -}}
{{- $drain := dig "control" "drain_seconds" 10 (.Values.settings | default dict) -}}
{{- $confined := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "stentor.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-members
  # Members start in any order. An upgrade still replaces one at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "stentor.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "stentor.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        # Other settings replace the members, since a reload does not apply all of them.
        checksum/settings: {{ include "stentor.settings" . | sha256sum | quote }}
        kubectl.kubernetes.io/default-container: stentor
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- with include "stentor.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      # After the delay: 60 seconds to move the accounts, `drain_seconds` for the clients, 10 to leave, and 5 to spare.
      terminationGracePeriodSeconds: {{ add .Values.stopDelaySeconds 60 $drain 10 5 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.podSecurityContext }}
      securityContext: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $key, $value := pick .Values "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
      {{- with $value }}
      {{- toYaml (dict $key .) | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- with .Values.spreadOver }}
      topologySpreadConstraints:
        {{- range . }}
        - topologyKey: {{ quote . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "stentor.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      initContainers:
        # Only this container sees the authority's key. It runs again if the node restarts, and then replaces its files.
        - name: certificate
          image: {{ include "stentor.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [stentor, cluster, certificate, $(POD_NAME), --authority, /run/authority, --folder, /run/member, --replace]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
          securityContext: {{- toYaml $confined | nindent 12 }}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: authority, mountPath: /run/authority, readOnly: true }
            - { name: member, mountPath: /run/member }
        {{- /* An init container that restarts is a sidecar: it starts before the server, and is stopped once that has ended. */}}
        {{- range .Values.sidecars }}
        {{- if has .name (list "certificate" "stentor") }}
        {{- fail (print "sidecars: the chart has a container named " .name ", so choose another name") }}
        {{- end }}
        {{- $sidecar := set (deepCopy .) "restartPolicy" "Always" }}
        {{- if not .securityContext }}{{ $_ := set $sidecar "securityContext" $confined }}{{ end }}
        {{- toYaml (list $sidecar) | nindent 8 }}
        {{- end }}
      containers:
        - name: stentor
          image: {{ include "stentor.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [stentor, serve]
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: STENTOR_CONFIG, value: /etc/stentor/stentor.toml }
            # The root is read-only. The export of a large account needs a temporary file.
            - { name: TMPDIR, value: /var/lib/stentor }
            - { name: STENTOR__CLUSTER__NAME, value: $(POD_NAME) }
            - { name: STENTOR__CLUSTER__LINK, value: "{{ $address }}:{{ .Values.ports.link }}" }
            - { name: STENTOR__CLUSTER__GOSSIP, value: "{{ $address }}:{{ .Values.ports.gossip }}" }
            - { name: STENTOR__CLUSTER__CERTIFICATE, value: /run/member/$(POD_NAME).crt }
            - { name: STENTOR__CLUSTER__KEY, value: /run/member/$(POD_NAME).key }
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- range $port, $number := .Values.ports }}
            {{- if and $number (or (ne $port "acme") (include "stentor.hasAcme" $)) }}
            - { name: {{ $port }}, containerPort: {{ $number }}, protocol: {{ ternary "UDP" "TCP" (eq $port "gossip") }} }
            {{- end }}
            {{- end }}
          # /health does not depend on the database, so its failover restarts no member.
          livenessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # /ready waits two seconds for the database.
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          {{- with .Values.stopDelaySeconds }}
          lifecycle:
            preStop:
              sleep: { seconds: {{ . }} }
          {{- end }}
          securityContext: {{- toYaml $confined | nindent 12 }}
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: settings, mountPath: /etc/stentor, readOnly: true }
            - { name: member, mountPath: /run/member, readOnly: true }
            - { name: data, mountPath: /var/lib/stentor }
            {{- if .Values.uploads.existingClaim }}
            - { name: uploads, mountPath: /srv/uploads }
            {{- end }}
            {{- with .Values.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: settings
          projected:
            # 0440. The server refuses keys that everybody can read.
            defaultMode: 288
            sources:
              - configMap: { name: {{ $name }} }
              - secret:
                  name: {{ include "stentor.clusterSecret" . | quote }}
                  items:
                    - { key: authority.crt, path: cluster/authority.crt }
                    - { key: gossip.keys, path: cluster/gossip.keys }
              {{- range .Values.hosts }}
              {{- if include "stentor.hasFiles" (list $ .) }}
              - secret:
                  name: {{ include "stentor.tlsSecret" (list $ .) | quote }}
                  items:
                    - { key: tls.crt, path: {{ print "certificates/" .domain ".crt" | quote }} }
                    - { key: tls.key, path: {{ print "certificates/" .domain ".key" | quote }} }
              {{- end }}
              {{- end }}
              {{- $files := dict "database.password" .Values.database.password "database.crt" .Values.database.authority }}
              {{- $_ := set $files "certificates.secret" .Values.certificates.secret }}
              {{- range $file, $source := .Values.secretFiles }}{{ $_ := set $files (print "secrets/" $file) $source }}{{ end }}
              {{- range $path, $source := $files }}
              {{- with $source }}
              - secret:
                  name: {{ quote .name }}
                  items:
                    - { key: {{ quote .key }}, path: {{ quote $path }} }
              {{- end }}
              {{- end }}
        - name: authority
          secret: { secretName: {{ include "stentor.clusterSecret" . | quote }}, defaultMode: 288 }
        - name: member
          emptyDir: { medium: Memory }
        # It has only the control socket and temporary files. All data is in the database.
        - name: data
          emptyDir: {}
        {{- with .Values.uploads.existingClaim }}
        - name: uploads
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        {{- range .Values.volumes }}
        {{- if has .name (list "settings" "authority" "member" "data" "uploads") }}
        {{- fail (print "volumes: the chart has a volume named " .name ", so choose another name") }}
        {{- end }}
        {{- toYaml (list .) | nindent 8 }}
        {{- end }}
