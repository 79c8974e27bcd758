# These values use the options of the Helm chart that its examples leave out.
replicas: 3
image: {repository: registry.example.com/pgherd, tag: "1", pullSecrets: [registry]}
nodes: {selector: {app: db, shard: 1}, port: 6432}
monitor: {user: watcher, existingSecret: watcher}
users: {existingSecret: users}
tls:
  client: {existingSecret: pgherd-tls}
  server: {sslmode: verify-ca, existingSecret: db-ca}
config:
  http: {cert_file: /etc/pgherd/client-tls/tls.crt, key_file: /etc/pgherd/client-tls/tls.key}
  pool: {max_clients: 1000000}
  routing: {load_balance_mode: false}
service: {type: LoadBalancer, port: 6543, annotations: {example.com/internal: "true"}}
stopDelaySeconds: 0
podDisruptionBudget: {maxUnavailable: 50%}
podMonitor: {enabled: true, labels: {release: prometheus}}
resources: {limits: {memory: 1Gi}}
affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: fast, operator: Exists}]}}]}}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: database, operator: Exists}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}]
priorityClassName: system-cluster-critical
podLabels: {team: data}
podAnnotations: {example.com/owner: data}
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
serviceAccount: {create: true, annotations: {example.com/role: pgherd}}
extraContainers:
  - name: token
    image: token:1
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
waitForClientsSeconds: 600
