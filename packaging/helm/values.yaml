# docs/kubernetes.md describes this chart. The directory examples has values for two operators.

replicas: 2 # Set it to null if an autoscaler decides.

image:
  repository: pgherd # Build packaging/Dockerfile, and push the image to your registry.
  tag: "" # The default is the chart's appVersion. Quote a tag that looks like a number, such as "1.0".
  pullPolicy: IfNotPresent
  pullSecrets: [] # Names of Secrets.

# Where the PostgreSQL instances are. Set either selector or dns.
nodes:
  selector: {} # Labels of their Pods, in this namespace. The chart creates a headless Service for them.
  dns: "" # A name that has one address for each instance. Never use a Service with a cluster IP.
  port: 5432

# The role with which pgherd monitors the instances.
monitor:
  user: pgherd
  existingSecret: "" # The Secret with the role's password. It is required unless config.monitor has a password_command or password_file.
  passwordKey: password

users:
  existingSecret: "" # A Secret with a users file (auth.users_file), for example with the console's administrator.
  lookup: true # The monitor role looks up the passwords of all other users in PostgreSQL.
  key: users.txt
  # The operator's Secrets for the applications' users, with the keys username and password. The sessions of
  # other users end when the operator sets their passwords again, as CloudNativePG does in each switchover.
  passwordSecrets: []

tls:
  client: # Connections from clients.
    existingSecret: "" # A Secret with tls.crt and tls.key. Without it, clients cannot use TLS.
    sslmode: require
  server: # Connections to the instances.
    sslmode: prefer
    existingSecret: "" # A Secret with the certificate authority, for verify-ca and verify-full.
    caKey: ca.crt
    serverName: "" # The name in the instances' certificates, for verify-full.

# Further keys of pgherd.yaml (docs/configuration.md). They override those that the chart sets.
# Limits such as pool.size apply to each replica. Keep passwords out: this goes into a ConfigMap.
config:
  pool:
    max_clients: 1000

# The Pods' identity, for example for a cloud's tokens.
serviceAccount:
  create: false
  name: "" # The default is the release's name if create is set.
  annotations: {}
  automountToken: false # pgherd does not use the Kubernetes API, but a sidecar may.
serviceAccountName: "" # Short for serviceAccount.name.

service:
  type: ClusterIP
  port: 5432
  annotations: {}

# Seconds for which a stopping Pod still accepts clients, while the Service stops sending them.
stopDelaySeconds: 5
# Seconds for which it then serves its connected clients, unless they go sooner. Make this longer than the
# lifetime of a connection in the applications' pools.
waitForClientsSeconds: 0

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

podMonitor: # This needs the Prometheus Operator.
  enabled: false
  interval: 30s
  labels: {}

clusterDomain: cluster.local

resources:
  requests: {cpu: 100m, memory: 128Mi}

affinity: {} # The default prefers to put the replicas on different Kubernetes nodes.
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
podSecurityContext: # Any user ID works. Set the IDs to null if the platform assigns them.
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}

# Use these for further files and variables that config refers to.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Use these to provide the program of a password_command, or to renew a password_file.
initContainers: []
extraContainers: []
