# The shop with its own image, behind Skein's HTTPS proxy instead of nginx. See README.md.
name: shop

x-app: &app
  build: ./app
  environment:
    PGHOST: db
    PGUSER: shop
    PGDATABASE: shop
    PGPASSWORD_FILE: /run/secrets/db_password
    REDIS_HOST: redis
  secrets: [db_password]
  networks: [back]

services:
  db:
    extends: { file: compose.yaml, service: db }

  redis:
    extends: { file: compose.yaml, service: redis }

  migrate:
    <<: *app
    command: [node, migrate.ts]
    depends_on:
      db: { condition: service_healthy }
    deploy:
      mode: replicated-job
      restart_policy: { condition: on-failure, max_attempts: 5 }

  web:
    <<: *app
    expose: [8000]
    x-skein:
      routes: ['${SHOP_HOST:-shop.localhost}']
    depends_on:
      migrate: { condition: service_completed_successfully }
      redis: { condition: service_healthy }
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8000/health']
      interval: 5s
      timeout: 10s
      start_period: 30s
    deploy:
      replicas: 2
      update_config: { order: start-first, failure_action: rollback }
      rollback_config: { order: start-first }

networks:
  back:

volumes:
  pgdata:
  redisdata:

secrets:
  db_password: { file: ./db-password.txt }
