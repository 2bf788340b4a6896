# The values of the chart. docs/kubernetes.md explains how to install it.
#
# No value holds a secret itself. A value such as `password` refers to a key of a Secret in the release's namespace:
# { name: SECRET, key: KEY }.

image:
  # Required: the repository to which you have pushed the image built from the Dockerfile.
  repository: ""
  # By default, the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets for the registry.
  pullSecrets: []

# The number of cluster members.
replicas: 3

# Required: the domains.
#   - domain: example.org
#     # A Secret of the type kubernetes.io/tls. Without it, the certificate is in the database if certificates.secret
#     # is set. Otherwise the chart generates a self-signed certificate, for tests.
#     tlsSecret: example-org
#     # Further settings of [[host]].
#     settings: { archive_days: 365 }
hosts: []

# Certificates stored in the database: added with `stentor certificate add`, or ordered through `settings.acme`.
certificates:
  # The secret that encrypts their keys, as `stentor cluster key` prints it: { name: SECRET, key: KEY }. The chart does not
  # generate one, because it must outlive the release, as the database does.
  secret: {}

# The database that the cluster members share. The chart does not install one.
database:
  # Required: postgresql://USER@HOST:PORT/DATABASE or mongodb://..., without a password. It may have the parameters that
  # `store.url` accepts, such as ?sslmode=require or ?authSource=admin.
  url: ""
  # The user's password: { name: SECRET, key: KEY }.
  password: {}
  # The CA certificate for the database's certificate, if the CA is not public: { name: SECRET, key: KEY }.
  authority: {}

cluster:
  # The cluster's name in the database. By default, it is derived from the namespace and the release.
  id: ""
  # A Secret with the files of `stentor cluster init`: authority.crt, authority.key and gossip.keys. Without it, the
  # chart generates them once. Set it if a tool renders the chart with `helm template`, as Argo CD does.
  existingSecret: ""

# Cluster members must share uploaded files, so uploads are disabled unless you set this or a bucket in `settings.s3`.
uploads:
  # A PersistentVolumeClaim with the access mode ReadWriteMany.
  existingClaim: ""

# Further settings of stentor.toml, such as { limits: { resources_max: 50 } }. They override those of the chart.
# A section that repeats is a list.
# Many programs can only log in with PLAIN, which `stentor init` offers over TLS. To offer it here, set:
#   auth: { mechanisms: [EXTERNAL, SCRAM-SHA-512, SCRAM-SHA-256, SCRAM-SHA-1, PLAIN] }
settings: {}

# Files with secrets, for settings that take a file. With { turn: { name: SECRET, key: KEY } }, the file is "secrets/turn".
secretFiles: {}

# Further environment variables of the pods, as in a container's `env`.
env: []

# The pods' ServiceAccount, to which a cloud binds its roles. Its token is not mounted: a sidecar that needs one gets it from a
# projected volume in `volumes`.
serviceAccount:
  # Whether the chart creates it.
  create: false
  # By default, the StatefulSet's name if the chart creates it, and otherwise the namespace's default account.
  name: ""
  # Only with `create`.
  annotations: {}

# Further containers of each pod, such as a database proxy. They start before the server and stop after it. Give each a
# startupProbe, or the server does not wait until it works. One without a securityContext gets that of the server's container.
sidecars: []

# Further volumes of each pod, as in a pod's `volumes`.
volumes: []

# Further mounts of the server's container, as in a container's `volumeMounts`. They cannot be inside /etc/stentor.
volumeMounts: []

# The ports of each pod. 0 disables a port, except for the last three.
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
  # With Cluster, the server sees node addresses instead of client addresses, so clients share the per-address limits.
  externalTrafficPolicy: Local
  # Service ports that differ from the pods' ports, such as { web: 443 }. Links to files and invitations then use that port
  # at the first domain. Behind an Ingress or a NodePort, or if that domain is not ASCII, set settings.web.public_url.
  ports: {}
  # The addresses or networks from which the load balancer connects, if it sends the PROXY protocol. Turn that on at
  # the load balancer too, usually by an annotation.
  proxyProtocolFrom: []

# How long a terminating pod keeps accepting clients, so that the load balancer can remove it first.
stopDelaySeconds: 10

# How long a new pod must be ready before an upgrade replaces the next one.
minReadySeconds: 10

# The number of pods that may be evicted at a time, for example when nodes are drained.
maxUnavailable: 1

monitoring:
  # A PodMonitor and a PrometheusRule for the Prometheus Operator, and the labels by which it selects them.
  prometheusOperator: false
  labels: {}
  # A ConfigMap with the dashboard, and the label grafana_dashboard.
  grafanaDashboard: false

# Without a CPU limit, the server starts threads for all cores of its node: see `runtime.threads`.
resources:
  requests: { cpu: 500m, memory: 512Mi }

# 5222 is the image's user. The server reads its keys through the fsGroup.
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
# The topology keys across which pods are spread, as far as possible.
spreadOver: [kubernetes.io/hostname]
