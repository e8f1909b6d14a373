# A small shop: nginx -> web (3 replicas) -> Postgres and Redis. See README.md.
name: shop

x-app: &app
  image: node:26-alpine
  user: node
  working_dir: /app
  environment:
    PGHOST: db
    PGUSER: shop
    PGDATABASE: shop
    PGPASSWORD_FILE: /run/secrets/db_password
    REDIS_HOST: redis
  secrets: [db_password]

services:
  db:
    image: postgres:18-alpine
    environment:
      POSTGRES_USER: shop
      POSTGRES_DB: shop
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ['pgdata:/var/lib/postgresql']
    networks: [back]
    healthcheck:
      # Over TCP: while the image initializes the database, a temporary server answers on the socket.
      test: [CMD, pg_isready, --host=127.0.0.1, --username=shop]
      interval: 5s
      timeout: 10s
      start_period: 2m
    stop_grace_period: 1m

  redis:
    image: redis:8-alpine
    volumes: ['redisdata:/data']
    networks: [back]
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 5s
      timeout: 10s

  migrate:
    <<: *app
    command: [node, migrate.ts]
    configs:
      - { source: migrate, target: /app/migrate.ts }
      - { source: postgres_client, target: /app/postgres.ts }
    networks: [back]
    depends_on:
      db: { condition: service_healthy }
    deploy:
      mode: replicated-job
      restart_policy: { condition: on-failure, max_attempts: 5 }

  web:
    <<: *app
    command: [node, server.ts]
    configs:
      - { source: server, target: /app/server.ts }
      - { source: postgres_client, target: /app/postgres.ts }
      - { source: redis_client, target: /app/redis.ts }
    networks: [front, back]
    depends_on:
      migrate: { condition: service_completed_successfully }
      redis: { condition: service_healthy }
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8000/health']
      interval: 5s
      timeout: 10s
      start_period: 30s
    deploy:
      replicas: 3
      update_config: { order: start-first, failure_action: rollback }
      rollback_config: { order: start-first }

  proxy:
    image: nginx:stable-alpine
    configs:
      - { source: nginx, target: /etc/nginx/conf.d/default.conf }
    ports: ['8080:80']
    networks: [front]
    depends_on:
      web: { condition: service_healthy }
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1/nginx-health']
      interval: 5s
      timeout: 10s
    deploy:
      replicas: 2

networks:
  front:
  back:

volumes:
  pgdata:
  redisdata:

secrets:
  db_password: { file: ./db-password.txt }

configs:
  nginx: { file: ./nginx.conf }
  server: { file: ./app/server.ts }
  migrate: { file: ./app/migrate.ts }
  postgres_client: { file: ./app/postgres.ts }
  redis_client: { file: ./app/redis.ts }
