listen: ["127.0.0.1:9999"]
nodes:
  - {host: 127.0.0.1, port: 15432, data_directory: /some/n0, access: local}
  - {host: 127.0.0.1, port: 15433, data_directory: /some/n1, access: local, weight: 2}
monitor: {user: bench, password: bench, database: postgres}
auth: {type: scram-sha-256, users_file: users.txt}
pool: {mode: transaction, size: 20, max_clients: 5000}
consistency: global
state_dir: /some/dir
console: {database: pgpool, admin_users: [bench]}
