# The values of the Helm chart. The cluster takes the name and the namespace of Helm's release.
# docs/guide/kubernetes.md has the steps.

image: balsa:latest
imagePullSecrets: []

# The number of voters at the first start. Never change it afterwards.
founders: 3
# The number of pods, if there are more than the founders. Each further pod needs `balsa members add`.
replicas: null
# The nodes prefer separate zones and machines. With true, a node waits for a machine of its own.
separateMachines: false

# The volume of each node. Without a class, Kubernetes takes its default.
storage: 20Gi
storageClass: ""
# The request is for a node with few keys, and docs/guide/deploy.md says what to request for more.
# The limit leaves room for the most keys that a node allows, and for its other budgets.
resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { memory: 2Gi }

# These are Kubernetes' own fields, for the nodes' pods.
env: []
volumes: []
volumeMounts: []
podAnnotations: {}
topologySpreadConstraints: []
# These also apply to the admin pod and the backups.
nodeSelector: {}
tolerations: []
# Each field replaces the default in templates/_helpers.tpl, and "" removes it.
podSecurityContext: {}
securityContext: {}

# With true, new pods mount their volumes but start no node. A restore needs that.
maintenance: false

backup:
  # A schedule of cron, such as "0 3 * * *", turns the backups on.
  schedule: ""
  keep: 7
  # The folder below /backups. A restored cluster needs a new one.
  folder: first
  storage: 100Gi
  storageClass: ""

# These need the Prometheus Operator.
monitoring:
  podMonitor: false
  # The rules cover all clusters that a Prometheus scrapes, so turn them on for only one.
  rules: false
  # The labels by which your Prometheus selects both.
  labels: {}
  # More `relabelings` of the PodMonitor.
  relabelings: []
