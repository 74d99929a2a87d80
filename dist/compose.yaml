# A fleet: three daemons on PostgreSQL and Valkey, behind nginx. README.md says how to use it, and
# docs/production/hosting.md what is not tested.
name: sync-fleet

x-daemon: &daemon
  build: { context: .., dockerfile: dist/Dockerfile }
  environment:
    SYNC_STORE: postgres://sync:${POSTGRES_PASSWORD:?see dist/README.md}@postgres/sync
    SYNC_BUS: redis://:${VALKEY_PASSWORD:?see dist/README.md}@valkey
    SYNC_DATA_DIR: "" # overrides the image's setting
    SYNC_KEYS: /run/secrets/keys
    SYNC_HOSTS: ${SYNC_HOSTS:-localhost},n1,n2,n3
    SYNC_ORIGINS: ${SYNC_ORIGINS:-}
    # Allows plain HTTP from the balancer. Clients still need tokens.
    SYNC_INSECURE: "true"
    # All connections come from the balancer's address.
    SYNC_MAX_PER_ADDRESS: "100000"
  secrets:
    - { source: keys, uid: "10001", gid: "10001", mode: 0400 }
  cap_drop: [ALL]
  restart: unless-stopped
  stop_grace_period: 20s
  depends_on:
    postgres: { condition: service_healthy }
    valkey: { condition: service_healthy }
  healthcheck:
    test: [CMD, curl, -fs, "http://127.0.0.1:7420/readyz"]
    interval: 5s
    start_period: 30s

services:
  n1: { <<: *daemon, command: [run, --name, n1] }
  n2: { <<: *daemon, command: [run, --name, n2] }
  n3: { <<: *daemon, command: [run, --name, n3] }

  balancer:
    image: nginx:stable-alpine
    # Add TLS to nginx.conf before you publish this port to other machines.
    ports: ["127.0.0.1:7420:7420"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    restart: unless-stopped
    # nginx looks up the daemons' addresses only when it starts.
    depends_on:
      n1: { condition: service_healthy, restart: true }
      n2: { condition: service_healthy, restart: true }
      n3: { condition: service_healthy, restart: true }
    healthcheck:
      test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1:7420/readyz"]
      interval: 5s

  postgres:
    image: postgres:17
    environment:
      POSTGRES_USER: sync
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?see dist/README.md}
    volumes: ["postgres:/var/lib/postgresql/data"]
    restart: unless-stopped
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, sync]
      interval: 2s
      start_period: 30s

  # The bus stores nothing, so it needs no volume.
  valkey:
    image: valkey/valkey:8
    command: [valkey-server, --save, "", --requirepass, "${VALKEY_PASSWORD:?see dist/README.md}"]
    environment:
      REDISCLI_AUTH: ${VALKEY_PASSWORD:?see dist/README.md}
    restart: unless-stopped
    healthcheck:
      test: [CMD-SHELL, valkey-cli ping | grep -q PONG]
      interval: 2s

secrets:
  keys: { environment: SYNC_SIGNING_KEY }

volumes:
  postgres:
