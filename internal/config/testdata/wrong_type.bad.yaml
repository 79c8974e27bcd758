# wrong_type.bad.yaml:14: listen: expected a list, found keys and values
# wrong_type.bad.yaml:15: nodes[0].port: expected a whole number, found "five"
# wrong_type.bad.yaml:15: nodes[0].weight: expected a number, found "heavy"
# wrong_type.bad.yaml:15: nodes[0].access: expected none, local, ssh or sql, found "rsh"
# wrong_type.bad.yaml:16: nodes[1]: expected keys and values, found a list
# wrong_type.bad.yaml:17: monitor.password: expected a single value, found a list
# wrong_type.bad.yaml:18: auth.type: expected scram-sha-256, trust, reject, password, md5, cert, peer, hba or passthrough, found "md6"
# wrong_type.bad.yaml:19: pool.size: has no value; specify one or remove the key
# wrong_type.bad.yaml:19: pool.query_wait_timeout: expected a duration with a unit, such as 500ms, 30s or 5m, found "30"
# wrong_type.bad.yaml:20: consistency: expected session, global, eventual or linearizable, found "strong"
# wrong_type.bad.yaml:21: failover.auto: expected true or false, found "maybe"
# wrong_type.bad.yaml:22: recovery.max_rate: expected a size with a unit, such as 512kB or 16MB, found "16"

listen: {port: 9999}
nodes: [{host: db1, port: five, weight: heavy, access: rsh},
  [db2]]
monitor: {user: pgherd, password: [hidden]}
auth: {type: md6, users_file: users.txt}
pool: {size: , query_wait_timeout: 30}
consistency: strong
failover: {auto: maybe}
recovery: {max_rate: 16}
