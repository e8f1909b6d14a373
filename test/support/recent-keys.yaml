# Keys that Docker 25 and later have added, and other spellings whose stored form has defaults.
services:
  recent:
    image: busybox
    healthcheck: { test: [CMD, 'true'], start_period: 5s, start_interval: 1s }
    volumes:
      - { type: volume, source: data, target: /part, volume: { subpath: part } }
      - { type: volume, source: data, target: /whole, consistency: cached }
      - { type: volume, target: /anonymous }
      - { type: tmpfs, target: /scratch }
      - { type: bind, source: /etc, target: /host }
      - /srv:/srv:ro,rshared
    networks:
      default: { aliases: [b, a] }
  sparse:
    image: busybox
    init: false
    command: ''
    environment: { B: 2, A: '' }
    extra_hosts: { z: 10.0.0.1, a: 10.0.0.2 }
    cap_add: [sys_time, CAP_NET_ADMIN]
    logging: { options: { max-size: 1m } }
    healthcheck: { interval: 5s }
    ports: ['81:80/udp', '81:80', { target: 82 }, { target: 83, mode: host }]
    deploy:
      resources: { limits: { memory: 1g } }
      restart_policy: { condition: any }
      update_config: { order: start-first }
      rollback_config: { delay: 1s }
      placement: { max_replicas_per_node: 1 }
  delayed:
    image: busybox
    deploy:
      resources: { reservations: { cpus: '0.1' } }
      restart_policy: { max_attempts: 2 }
volumes:
  data:
