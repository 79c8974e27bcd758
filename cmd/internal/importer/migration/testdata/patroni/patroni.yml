scope: shop
name: one
restapi:
  listen: 0.0.0.0:8008
  connect_address: 10.0.0.10:8008
etcd3:
  hosts: 10.0.0.2:2379
bootstrap:
  dcs:
    ttl: 30
    postgresql:
      parameters: {max_connections: 300, ssl: "on"}
      pg_hba:
        - local all all peer
        - host replication replicator 10.0.0.0/24 scram-sha-256
        - host all all 127.0.0.1/32 trust
        - host all ops 10.1.0.0/16 gss
        - hostssl all all 10.0.0.0/8 scram-sha-256
postgresql:
  listen: 0.0.0.0:5432
  connect_address: 10.0.0.10:5432
  data_dir: /srv/pg
  authentication:
    superuser: {username: postgres, password: 12345}
