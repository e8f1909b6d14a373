# One of each thing that public projects commonly use, and the cases in which Skein's containers once differed.
services:
  web:
    build: .
    entrypoint: [/host/bin/false]
    user: app
    environment: [EMPTY=, OF_IMAGE]
    labels: { team: shop }
    ports: ['8080:80', '127.0.0.1:5353:53/udp']
    expose: [9000, 9001/udp, 9002-9004]
    volumes: ['./conf:/etc/app:ro', './uploads:/uploads']
    networks: { default: {}, back: { aliases: [shop] } }
    secrets: [key]
    depends_on: { migrate: { condition: service_completed_successfully } }
  migrate:
    image: shop:1
    entrypoint: ''
    command: 'false'
    depends_on: { db: { condition: service_healthy } }
  db:
    image: database:17
    container_name: database
    restart: unless-stopped
    command: []
    healthcheck: { test: 'false', interval: 1s, start_period: 5s }
    volumes: ['data:/data', /cache]
    tmpfs: ['/tmp', '/run:size=1m,exec']
    networks: [back]
    shm_size: 128m
    mem_limit: 256m
    cpus: 0.5
    cpu_shares: 512
    cap_drop: [ALL]
    cap_add: [chown]
    ulimits: { nofile: 4096 }
    security_opt: ['no-new-privileges:true']
    logging: { options: { max-size: 1m } }
  sidecar:
    image: shop:1
    network_mode: service:db
    cpu_quota: 25000
    cpu_period: 50000
    tty: true
  exporter:
    image: exporter
    privileged: true
    pid: host
    network_mode: host
    volumes:
      - /:/rootfs:ro
      - /var/lib/docker:/var/lib/docker:ro
      - /var/run/docker.sock:/var/run/docker.sock
      - /srv/made-by-the-exporter:/state
networks:
  back: { internal: true }
volumes:
  data:
secrets:
  key: { file: conf/app.conf }
