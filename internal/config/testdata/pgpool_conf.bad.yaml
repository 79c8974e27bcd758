# pgpool_conf.bad.yaml:3: the file is not YAML, but has the format of pgbouncer.ini or pgpool.conf; convert it with "pgherd import FILE"

listen_addresses = '*'
port = 9999
