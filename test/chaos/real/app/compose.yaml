# The shop, changed to need little CPU time: Node is mounted instead of being part of the built image,
# and the web service's health checks are frequent only while a task starts. The database has the guides' settings.
x-runtime: &runtime '${RUNTIME}/usr:/usr:ro'
x-script: &script
  image: local/base
  pull_policy: never
  volumes: [*runtime, '${PROBE}:/probe:ro']
  networks: [back]

services:
  db:
    extends: { file: shop.yaml, service: db }
    image: ${DB_IMAGE}
    pull_policy: missing
    # Postgres leaves postmaster.pid behind unless it has shut down cleanly.
    command:
      - sh
      - -c
      - |
        trap exit INT
        if [ -e $$PGDATA/postmaster.pid ]; then sleep ${RECOVERY_SECONDS} & wait; fi
        exec docker-entrypoint.sh postgres
    healthcheck:
      test: '[ ! -e /dev/shm/broken ] && pg_isready --host=127.0.0.1 --username=shop'
      interval: ${CHECK_INTERVAL}
      retries: ${CHECK_RETRIES}
      timeout: 30s

  web:
    build: ./web
    command: [node, /app/web.mjs]
    environment: { PGPASSWORD_FILE: /run/secrets/db_password, UV_THREADPOOL_SIZE: 32 }
    secrets: [db_password]
    volumes: [*runtime]
    networks: [back]
    depends_on: [db]
    ports: ['8080:8000']
    x-skein:
      routes: [shop.localhost]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8000/up']
      interval: 10m
      start_period: 5m
      start_interval: 2s
    deploy:
      replicas: 3
      update_config: { parallelism: 2, order: start-first, failure_action: rollback }
      rollback_config: { parallelism: 2, order: start-first, failure_action: continue }

  single:
    <<: *script
    command: [node, /probe/single.mjs]

  probe:
    <<: *script
    command: [node, /probe/probe.mjs]
    environment:
      HOST: '{{.Node.Hostname}}'
      PERIOD_MS: ${PERIOD_MS}
      OUTSIDE: ${OUTSIDE}
      POOLED: ${POOLED}
      # Not a secret, so that the probe starts without a quorum.
      PGPASSWORD_FILE: /probe/password
      # A lookup that hangs occupies a thread, and must not delay the next ones.
      UV_THREADPOOL_SIZE: 128
    deploy: { mode: global }

networks:
  back:

volumes:
  pgdata:
    x-skein:
      backup: { to: vault, schedule: '0 */12 * * *' }

secrets:
  db_password: { file: ./db-password.txt }
