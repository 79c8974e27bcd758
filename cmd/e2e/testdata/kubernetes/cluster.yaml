# A cluster with CloudNativePG's defaults.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: db}
spec:
  instances: 3
  imageName: ${PGHERD_POSTGRES_IMAGE}
  storage: {size: 1Gi}
