# The manual's page "Kubernetes" explains these values.

# The number of voters, normally 3 or 5. 0 stops all pods and keeps the voters.
replicas: 3

# The pods that start without a server, such as [aviary-1].
maintenance: []
# Empty pods wait for aviaryctl migrate.
migrating: false
# The longest time that a deleted pod waits for the cluster's permission, and for its server to stop.
terminationGracePeriodSeconds: 600

nameOverride: ""
fullnameOverride: ""

image:
  # Built from Tools/package/Containerfile.
  repository: aviary
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# More zoo.cfg keys, such as maxSessionTimeout: 120000.
config: {}
# More options of aviaryd, such as --log-format=json.
args: []

# A Secret with the keys peer-secret and admin-password, and optionally users. Needed with helm template.
existingSecret: ""
# A Secret with the keys tls.key, tls.crt and ca.crt. Clients then use port 2281.
tlsSecret: ""

storage:
  size: 10Gi
  # Defaults to global.storageClass. "-" selects the cluster's default class.
  className: ""

resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 1Gi

# DoNotSchedule makes the spread over zones mandatory.
zoneSpread: ScheduleAnyway
nodeSelector: {}
tolerations: []
# Replaces the default, which prefers a separate node for each server.
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraVolumes: []
extraVolumeMounts: []
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
clusterDomain: cluster.local

networkPolicy:
  enabled: true
  # Who may reach the client port and the metrics, as in a NetworkPolicy's "from". The default is this namespace.
  clients: []
  monitoring: []

monitoring:
  # Creates a ServiceMonitor and a PrometheusRule, which need the Prometheus Operator.
  enabled: false
  # The labels by which Prometheus selects them.
  labels: {}

backup:
  enabled: false
  schedule: "17 * * * *"
  suspend: false
  keep: 48
  size: 10Gi
  className: ""
  # A PersistentVolumeClaim to use instead of a new one.
  existingClaim: ""
  # Runs a pod through which kubectl exec reads the backups.
  reader: false
