# routing.bad.yaml:14: databases.sales.consistency: expected session, global, eventual or linearizable, found "strict"
# routing.bad.yaml:16: routing.primary_reads: expected fallback or weight, found "on"
# routing.bad.yaml:17: routing.disable_load_balance_on_write: expected transaction, off, trans_transaction, always or dml_adaptive, found "never"
# routing.bad.yaml:18: routing.database_redirect_preference_list: entry 2, "(sales:1": error parsing regexp: missing closing ): `(sales`
# routing.bad.yaml:19: routing.app_name_redirect_preference_list: entry 1, "psql:2": "2" is not primary, standby or a node number (there are 2 nodes, numbered from 0)
# routing.bad.yaml:20: routing.user_redirect_preference_list: entry 1, "batch:standby(1.5)": the ratio "(1.5)" is not a number from 0 to 1 in parentheses
# routing.bad.yaml:21: routing.delay_threshold: expected a size with a unit, such as 512kB or 16MB, found "-1MB"
# routing.bad.yaml:22: routing.delay_threshold_by_time: -1s is too small; the minimum is 0s

nodes: [{host: db1}, {host: db2}]
monitor: {user: pgherd}
auth: {type: trust}
databases:
  sales: {consistency: strict}
routing:
  primary_reads: on
  disable_load_balance_on_write: never
  database_redirect_preference_list: "bank:primary, (sales:1"
  app_name_redirect_preference_list: psql:2
  user_redirect_preference_list: "batch:standby(1.5)"
  delay_threshold: -1MB
  delay_threshold_by_time: -1s
