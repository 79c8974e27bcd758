apiVersion: v2
name: pgherd
description: A connection pooler and read router in front of a PostgreSQL cluster that an operator manages
type: application
version: 0.8.0
appVersion: "0.8.0"
kubeVersion: ">=1.30.0-0" # The image has no shell, so the preStop hook needs the sleep action.
