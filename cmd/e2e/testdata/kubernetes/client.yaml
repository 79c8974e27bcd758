# The application, in which the test runs psql.
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  securityContext: {runAsNonRoot: true, runAsUser: 26, fsGroup: 26, seccompProfile: {type: RuntimeDefault}}
  terminationGracePeriodSeconds: 1
  containers:
    - name: postgres
      image: ${PGHERD_POSTGRES_IMAGE}
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      command: [sleep, infinity]
      env:
        - {name: PGHOST, value: pgherd}
        - {name: PGUSER, value: app}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db-app, key: password}}}
