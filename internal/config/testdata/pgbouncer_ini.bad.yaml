# pgbouncer_ini.bad.yaml:3: the file is not YAML, but has the format of pgbouncer.ini or pgpool.conf; convert it with "pgherd import FILE"
;; its comments
[databases]
app = host=10.0.0.1
