# docs/kubernetes.md explains the tasks behind these values.

# A cluster that has had three nodes needs two of them.
replicas: 3

image:
  repository: tandem-server
  # The default is the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

auth:
  # Clients must log in. The first user is `nacos`.
  enabled: true
  # A Secret with the keys identity, token-key and admin-password. Without one, the chart generates and keeps them.
  existingSecret: ""

# Mutual TLS between the pods.
peerTls:
  # "off", optional or required. Empty means required for a new release, while a running one keeps its mode.
  # A running release takes one step at a time.
  mode: ""
  # A Secret with the keys tls.crt, tls.key and ca.crt, as cert-manager writes it. Without one, the chart generates it for ten years.
  existingSecret: ""

# Without a Secret, configurations are kept in the claims.
database:
  # A Secret with the keys url (JDBC), user and password.
  existingSecret: ""
  # mysql or postgresql
  platform: mysql

persistence:
  size: 8Gi
  # The default is the cluster's default class.
  storageClass: ""

service:
  type: ClusterIP
  # The HTTP port. gRPC clients use this port + 1000.
  port: 8848
  # The same for node ports. The type NodePort needs one.
  nodePort: 0
  annotations: {}

# How long a pod still serves after SIGTERM, until no proxy sends it new connections.
shutdownDelaySeconds: 5

# The version of Nacos whose API the cluster emulates, such as "2.3" (docs/use-the-apis.md). Empty means the one
# that it has, and 2.3 for a new release.
# From "3.0" on, the service also has the port 8080 of the console.
compat: ""

# Further settings (docs/configuration.md) and variables. A change restarts the pods one by one.
properties: {}
env: []

resources:
  requests: {cpu: 100m, memory: 128Mi}
  limits: {memory: 1Gi}

# preferred, or required: then every pod needs a node of its own.
antiAffinity: preferred
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}
# Any user will do. Set the three ids to null where the platform assigns them.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
clusterDomain: cluster.local

# Needs the Prometheus operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

backup:
  enabled: false
  schedule: "0 3 * * *"
  # How many backups are kept. The last backup of a previous cluster, or from before a loss of data, is kept in addition.
  keep: 7
  # true keeps all.
  keepAll: false
  # A claim for the files. Without one, the chart makes a claim that outlasts the release.
  existingClaim: ""
  size: 8Gi
