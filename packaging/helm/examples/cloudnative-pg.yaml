# Values for a CloudNativePG Cluster named db, in the same namespace.
nodes:
  selector:
    cnpg.io/cluster: db
    cnpg.io/podRole: instance
monitor:
  existingSecret: pgherd-monitor
users:
  passwordSecrets: [db-app] # Add the passwordSecret of each managed role.
tls:
  server:
    sslmode: verify-full
    existingSecret: db-ca
    serverName: db-rw # All instances present the same certificate.
config:
  console:
    admin_users: [pgherd] # The monitor role can log in even while no instance runs.
