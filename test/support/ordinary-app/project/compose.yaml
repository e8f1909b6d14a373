# An application as someone who knows only Compose would write it. Do not add settings to make a test
# pass: it has no `deploy` keys, and no `x-skein` beyond the route and the schedule.
name: app

x-app: &app
  build: .
  environment:
    PGUSER: app
    PGDATABASE: app
    PGPASSWORD_FILE: /run/secrets/db_password
  secrets: [db_password]
  depends_on:
    migrate: { condition: service_completed_successfully }
    redis: { condition: service_started }

services:
  front:
    build: ./front
    restart: unless-stopped
    depends_on: [api]
    x-skein:
      routes: [{ host: app.test, port: 80, tls: 'off' }]

  api:
    <<: *app
    command: node api.mjs
    restart: unless-stopped
    volumes: ['uploads:/uploads']

  worker:
    <<: *app
    command: node worker.mjs
    restart: unless-stopped
    volumes: ['uploads:/uploads']
    stop_grace_period: 10m

  migrate:
    <<: *app
    command: node migrate.mjs
    restart: 'no'
    depends_on:
      db: { condition: service_healthy }

  report:
    <<: *app
    command: node report.mjs
    x-skein: { schedule: '0 3 * * *' }

  db:
    image: postgres:15-alpine
    restart: unless-stopped
    environment:
      POSTGRES_USER: app
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ['pgdata:/var/lib/postgresql/data']
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U app
      interval: 10s
      start_period: 2m

  redis:
    image: redis:8-alpine
    command: redis-server --appendonly yes
    restart: unless-stopped
    volumes: ['queue:/data']

volumes:
  uploads:
  pgdata:
  queue:

secrets:
  db_password: { file: ./db-password.txt }
