# Runs pgherd in front of one PostgreSQL server: docker compose -f packaging/compose.yaml up
services:
  postgres:
    image: postgres:17
    environment: {POSTGRES_PASSWORD: "${POSTGRES_PASSWORD:?}"}
    healthcheck: {test: ["CMD", "pg_isready", "-U", "postgres"], interval: 2s}
  pgherd:
    image: pgherd:0.8.0
    pull_policy: build # The image is in no registry.
    stop_grace_period: 60s # Sessions have 30 s to finish their transactions.
    build: {context: .., dockerfile: packaging/Dockerfile}
    depends_on: {postgres: {condition: service_healthy}}
    environment:
      PGHERD_NODES: postgres # Separate additional nodes with commas.
      PGHERD_USER: postgres # In production, use the role that `pgherd role` creates.
      PGHERD_PASSWORD: "${POSTGRES_PASSWORD:?}"
      PGHERD_ADMIN: postgres
    ports: ["127.0.0.1:9999:9999", "127.0.0.1:9187:9187"]
    volumes: ["state:/var/lib/pgherd"]
volumes:
  state:
