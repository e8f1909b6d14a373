# The shop, changed to need little CPU time: Node is mounted instead of being part of the built image,
# and health checks are frequent only while a task starts.
x-runtime: &runtime '${RUNTIME}/usr:/usr:ro'
x-health: &health { interval: 10m, timeout: 30s, start_period: 5m, start_interval: 2s }
x-script: &script
  image: local/base
  pull_policy: never
  volumes: [*runtime, '${PROBE}:/probe:ro']
  networks: [back]

services:
  db:
    extends: { file: shop.yaml, service: db }
    pull_policy: never
    # After a capture has paused a starting container, Docker waits for the whole interval.
    healthcheck: { <<: *health, interval: 15s }

  web:
    build: ./web
    command: [node, /app/web.mjs]
    environment: { PGPASSWORD_FILE: /run/secrets/db_password, UV_THREADPOOL_SIZE: 32 }
    secrets: [db_password]
    volumes: [*runtime]
    networks: [back]
    ports: ['8080:8000']
    x-skein:
      routes: [shop.localhost]
    healthcheck:
      <<: *health
      test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8000/']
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
      # A lookup that hangs occupies a thread, and must not delay the next ones.
      UV_THREADPOOL_SIZE: 128
    deploy: { mode: global }

networks:
  back:

volumes:
  pgdata:
    x-skein:
      max_pause: 30s
      backup: { to: vault, schedule: '0 */12 * * *' }

secrets:
  db_password: { file: ./db-password.txt }
