# Runs one pgherd that manages the failover of PostgreSQL servers in Kubernetes. If an operator
# manages the servers, use the Helm chart instead (docs/kubernetes.md). Set PGHERD_NODES to your nodes,
# and create the secret with: kubectl create secret generic pgherd --from-literal=password=...
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pgherd}
spec:
  serviceName: pgherd
  replicas: 1
  selector: {matchLabels: {app: pgherd}}
  template:
    metadata: {labels: {app: pgherd}}
    spec:
      terminationGracePeriodSeconds: 60 # Sessions have 30 s to finish their transactions.
      securityContext: {runAsNonRoot: true, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: pgherd
          image: pgherd:0.8.0 # With the tag latest, or none, Kubernetes would always pull the image.
          env:
            - {name: PGHERD_NODES, value: "postgres-0.postgres, postgres-1.postgres"}
            - {name: PGHERD_USER, value: pgherd}
            - {name: PGHERD_PASSWORD, valueFrom: {secretKeyRef: {name: pgherd, key: password}}}
            - {name: PGHERD_ADMIN, value: postgres}
          ports: [{name: postgres, containerPort: 9999}, {name: http, containerPort: 9187}]
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 6}
          livenessProbe: {httpGet: {path: /healthz, port: http}, timeoutSeconds: 6, failureThreshold: 5} # /healthz takes up to 5 s.
          volumeMounts: [{name: state, mountPath: /var/lib/pgherd}]
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: pgherd}
spec:
  selector: {app: pgherd}
  ports: [{name: postgres, port: 5432, targetPort: 9999}]
