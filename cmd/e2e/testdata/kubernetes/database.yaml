# One server, for a Kubernetes cluster without an operator.
apiVersion: v1
kind: Pod
metadata:
  name: db-1
  labels: {cnpg.io/cluster: db, cnpg.io/podRole: instance, cnpg.io/instanceRole: primary}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 26, fsGroup: 26, seccompProfile: {type: RuntimeDefault}}
  terminationGracePeriodSeconds: 1
  containers:
    - name: postgres
      image: ${PGHERD_POSTGRES_IMAGE}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      env: [{name: PGDATA, value: /tmp/data}, {name: PGHOST, value: /tmp}]
      command: [sh, -ec]
      args:
        - |
          initdb --no-sync --encoding UTF8
          echo 'hostssl all all all scram-sha-256' >>/tmp/data/pg_hba.conf
          exec postgres -h '*' -k /tmp --jit=off --ssl=on --ssl_cert_file=/server/tls.crt --ssl_key_file=/server/tls.key
      volumeMounts: [{name: server, mountPath: /server}]
  volumes: [{name: server, secret: {secretName: db-server, defaultMode: 288}}]
