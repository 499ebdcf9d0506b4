image:
  repository: localhost/ottla # replace with the name in your registry
  tag: "" # the chart's version by default
  pullSecrets: [] # names of Secrets

# Pods 0 to 2 are brokers and controllers, and further ones are brokers. Change the number here, never with kubectl scale.
replicas: 3

# Each pod's volume. Kubernetes does not let you change these two later.
storage:
  size: 10Gi
  class: "" # the cluster's default

resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

# Lets several pods share a host, as on a laptop. They then fail together.
shareHosts: false

# Further settings of all nodes, such as log.retention.hours: 72.
settings: {}

# Any change of this text restarts the pods, one at a time.
restart: ""

# A pod is replaced only if its partitions stay writable. Topics that match this regular expression may be unavailable meanwhile.
ignoreTopics: ""

# For clients outside Kubernetes. Each pod gets a Service.
external:
  type: NodePort # or LoadBalancer, or ClusterIP behind a proxy of your own
  addresses: [] # the HOST:PORT at which clients reach each pod; with NodePort, PORT is its node port
  annotations: {} # of each Service

# Lets cert-manager issue the certificates, from a CA for this cluster alone. Decide this before you install.
certManager: false

# Only the cluster's own pods reach the ports for replication and for the quorum.
networkPolicy:
  enabled: true
  clients: [] # the NetworkPolicy peers that may reach port 9094; all by default
  metrics: [] # those that may read /metrics, which shows the names of topics and groups; none by default

# A PodMonitor and Ottla's alerts, for the Prometheus operator. Also list Prometheus in networkPolicy.metrics.
monitoring:
  enabled: false
  labels: {} # by which your Prometheus selects them

# A continuous backup, and its daily expiry.
backup:
  store: "" # such as s3://backups/prod; empty for no backup
  keep: 30d
  loginSecret: ottla-backup-login # has client.properties, a client file from ottla users add
  writerSecret: ottla-backup-writer # has store.properties, the store's endpoint and credentials
  expirySecret: ottla-backup-expiry # the same, with credentials that may delete objects
  flags: [] # further flags of ottla backup run

# These fields of the nodes' pods have Kubernetes' own format. The last three also apply to the chart's other pods.
annotations: {}
envFrom: [] # such as a Secret with credentials for tiered storage
priorityClassName: ""
nodeSelector: {}
tolerations: []
securityContext:
  fsGroup: 1000 # null on OpenShift, which assigns one
