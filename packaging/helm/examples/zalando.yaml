# Values for a cluster named db of Zalando's Postgres Operator, in the same namespace.
nodes:
  selector:
    application: spilo
    cluster-name: db
monitor:
  # The operator creates this Secret if the cluster's manifest lists pgherd under users.
  existingSecret: pgherd.db.credentials.postgresql.acid.zalan.do
users:
  passwordSecrets: [app.db.credentials.postgresql.acid.zalan.do] # List one for each user, here app.
tls:
  server:
    sslmode: require # Spilo refuses unencrypted connections, and signs its certificate itself.
config:
  console:
    admin_users: [pgherd] # The monitor role can log in even while no instance runs.
