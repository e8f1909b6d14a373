# Postgres is the only service with data in the tests of faults, so every other one can leave a node.
services:
  redis:
    volumes: !override [{ type: tmpfs, target: /data }]
volumes:
  redisdata: !reset null
