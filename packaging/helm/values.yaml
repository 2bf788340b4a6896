# The values of the chart. docs/kubernetes.md explains how to install it.
#
# No value is a secret. A value such as `password` names a key of a Secret in the release's namespace:
# { name: SECRET, key: KEY }.

image:
  # Required: where you have pushed the image that the Dockerfile builds.
  repository: ""
  # By default, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets for the registry.
  pullSecrets: []

# The number of members.
replicas: 3

# Required: the domains.
#   - domain: example.org
#     # A Secret of the type kubernetes.io/tls. Without it, the certificate is in the database if certificates.secret
#     # is set. Otherwise the chart makes a self-signed one, for tests.
#     tlsSecret: example-org
#     # Further settings of [[host]].
#     settings: { archive_days: 365 }
hosts: []

# Certificates in the database, which `stentor certificate add` stores, or which the members order by `settings.acme`.
certificates:
  # The secret that encrypts their keys, as `stentor cluster key` prints it: { name: SECRET, key: KEY }. The chart does not
  # make one, because it must outlive the release, as the database does.
  secret: {}

# The database that the members share. The chart does not install one.
database:
  # Required: postgresql://USER@HOST:PORT/DATABASE or mongodb://..., without a password.
  url: ""
  # The user's password: { name: SECRET, key: KEY }.
  password: {}
  # The authority of the database's certificate, if it is not a public one: { name: SECRET, key: KEY }.
  authority: {}

cluster:
  # The cluster's name in the database. By default, it is made from the namespace and the release.
  id: ""
  # A Secret with the files of `stentor cluster init`: authority.crt, authority.key and gossip.keys. Without it, the
  # chart makes them once. Set it if a tool renders the chart with `helm template`, as Argo CD does.
  existingSecret: ""

# Members must share uploaded files. So uploads are off, unless you name this or a bucket in `settings.s3`.
uploads:
  # A PersistentVolumeClaim with the access mode ReadWriteMany.
  existingClaim: ""

# Further settings of stentor.toml, such as { limits: { resources_max: 50 } }. They override those of the chart.
# A section that repeats is a list.
# Many programs can only log in with PLAIN, which `stentor init` offers inside TLS. The chart does so with:
#   auth: { mechanisms: [EXTERNAL, SCRAM-SHA-512, SCRAM-SHA-256, SCRAM-SHA-1, PLAIN] }
settings: {}

# Files with secrets, for settings that name one. With { turn: { name: SECRET, key: KEY } }, the file is "secrets/turn".
secretFiles: {}

# Further environment variables of the members, as in a container's `env`.
env: []

# The ports of each member. 0 turns a port off, except for the last three.
ports:
  clients: 5222
  clients-tls: 5223
  servers: 5269
  servers-tls: 5270
  web: 5443
  # Only open with `settings.acme.directory`. At the Service, it is port 80.
  acme: 8080
  # Only reachable inside Kubernetes, at the Service NAME-components.
  components: 0
  # The console and the API, such as 5282. Only reachable inside Kubernetes, at the Service NAME-admin.
  admin: 0
  link: 5280
  gossip: 5281
  metrics: 9100

# The address families of pods: [IPv4], [IPv6], or both with the primary one first.
ipFamilies: [IPv4]

# The Service for clients, browsers and other servers.
service:
  type: LoadBalancer
  annotations: {}
  loadBalancerClass: ""
  # With Cluster, a member sees the addresses of nodes, and all clients share the limits of those.
  externalTrafficPolicy: Local
  # Ports that differ from those of the members, such as { web: 443 }. Links to files and invitations then name that port
  # at the first domain. Behind an Ingress or a NodePort, or if that domain is not ASCII, set settings.web.public_url.
  ports: {}
  # The addresses or networks from which the load balancer connects, if it sends the PROXY protocol. Turn that on at
  # the load balancer too, usually by an annotation.
  proxyProtocolFrom: []

# How long a member that is to stop goes on accepting clients, so that the load balancer learns of it first.
stopDelaySeconds: 10

# How long a new member must be ready before an upgrade replaces the next one.
minReadySeconds: 10

# The number of members that may be evicted at a time, for example when nodes are drained.
maxUnavailable: 1

monitoring:
  # A PodMonitor and a PrometheusRule for the Prometheus Operator, and the labels by which it selects them.
  prometheusOperator: false
  labels: {}
  # A ConfigMap with the dashboard, and the label grafana_dashboard.
  grafanaDashboard: false

# Without a limit for the CPU, a member starts threads for all cores of its node: see `runtime.threads`.
resources:
  requests: { cpu: 500m, memory: 512Mi }

# 5222 is the image's user. Members read their keys as members of the fsGroup.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 5222
  runAsGroup: 5222
  fsGroup: 5222
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
# Members are spread over these labels of nodes, as far as possible.
spreadOver: [kubernetes.io/hostname]
