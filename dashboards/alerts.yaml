# Alerting rules for Prometheus (rule_files). docs/monitoring.md has a runbook for each alert.
#
# The rules aggregate with "without", so that alerts keep the target's labels, such as namespace, and the label
# pgherd_cluster. If the target has a label with the name of one of pgherd's, Prometheus renames pgherd's to
# exported_NAME. On Kubernetes, that is common for "node".
groups:
  - name: pgherd
    rules:
      - alert: PgherdDown
        expr: up{job=~".*pgherd.*"} == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "pgherd at {{ $labels.instance }} is not responding"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherddown

      - alert: PgherdVerdictDown
        expr: pgherd_verdict{verdict="down"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "clients{{ with $labels.pgherd_cluster }} of cluster {{ . }}{{ end }} cannot work or cannot write; SHOW POOL_HEALTH says why"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdverdictdown

      # This includes "down", so that a verdict that alternates between the two does not restart the wait.
      - alert: PgherdVerdictNotHealthy
        expr: max without (verdict) (pgherd_verdict{verdict="healthy"}) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.pgherd_cluster }}cluster {{ . }}{{ else }}the cluster{{ end }} is not healthy; SHOW POOL_HEALTH says why"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdverdictnothealthy

      - alert: PgherdMemberAway
        expr: max without (instance, pod, node) (pgherd_fleet_member_reachable) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "fleet member {{ $labels.member }} is unreachable; the fleet can tolerate one failure fewer"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdmemberaway

      - alert: PgherdNoPrimary
        expr: max without (node, exported_node) (pgherd_node_primary * pgherd_node_in_service) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "there is no primary{{ with $labels.pgherd_cluster }} in cluster {{ . }}{{ end }}; writes are waiting"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdnoprimary

      - alert: PgherdNodeOut
        expr: pgherd_node_in_service == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "node {{ or $labels.exported_node $labels.node }}{{ with $labels.pgherd_cluster }} of cluster {{ . }}{{ end }} is out of service"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdnodeout

      - alert: PgherdPrimaryChanged
        expr: time() - pgherd_primary_changed_timestamp_seconds{kind!~"promote|upgrade"} < 600
        labels: {severity: warning}
        annotations:
          summary: "the primary{{ with $labels.pgherd_cluster }} of cluster {{ . }}{{ end }} changed without a PROMOTE NODE command ({{ $labels.kind }})"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdprimarychanged

      - alert: PgherdDataLost
        # A recovery may find the loss long after the change.
        expr: >-
          time() - pgherd_known_loss_timestamp_seconds < 3600
          or pgherd_known_loss_timestamp_seconds > pgherd_known_loss_timestamp_seconds offset 1h
          or ((pgherd_known_loss_timestamp_seconds unless pgherd_known_loss_timestamp_seconds offset 1h) and pgherd_epoch offset 1h)
        labels: {severity: critical}
        annotations:
          summary: "a change of primary{{ with $labels.pgherd_cluster }} of cluster {{ . }}{{ end }} has lost WAL"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherddatalost

      - alert: PgherdStandbyBehind
        expr: pgherd_node_replay_lag_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "node {{ or $labels.exported_node $labels.node }}{{ with $labels.pgherd_cluster }} of cluster {{ . }}{{ end }} has been behind the primary for {{ $value | humanizeDuration }}"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdstandbybehind

      - alert: PgherdClientsWait
        expr: pgherd_client_longest_wait_seconds > 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "clients of {{ $labels.database }} ({{ $labels.user }}) are waiting for a server connection"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdclientswait

      - alert: PgherdClientsNearLimit
        expr: >-
          sum without (database, exported_database, user, exported_user, state, exported_state, pgherd_cluster) (pgherd_clients)
          > 0.9 * max without (database, user, state, pgherd_cluster) (pgherd_clients_limit)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} clients are connected, more than 90% of pool.max_clients"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdclientsnearlimit

      - alert: PgherdRecoveryFailed
        expr: pgherd_recovery_failed_timestamp_seconds >= pgherd_recovery_ended_timestamp_seconds
        labels: {severity: warning}
        annotations:
          summary: "the last recovery of node {{ or $labels.exported_node $labels.node }}{{ with $labels.pgherd_cluster }} of cluster {{ . }}{{ end }} failed"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdrecoveryfailed

      - alert: PgherdErrors
        expr: rate(pgherd_errors_total{class=~"08|53|57|58|XX"}[5m]) > 0.1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "clients are receiving errors of SQLSTATE class {{ $labels.class }}"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherderrors

      - alert: PgherdLoopBusy
        expr: pgherd_loop_delay_seconds > 0.05
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "event loop {{ $labels.loop }} delays each of its clients by {{ $value | humanizeDuration }}"
          runbook_url: https://github.com/pgherd/pgherd/blob/main/docs/monitoring.md#pgherdloopbusy
