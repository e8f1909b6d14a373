# cluster.yaml
name: prod
install_docker: true
servers:
  ssh://root@203.0.113.1: { role: manager }
  ssh://root@203.0.113.2: { role: manager }
  ssh://root@203.0.113.3: { role: manager }
backup_targets:
  vault:
    location: s3:https://s3.example.com/BUCKET/shop
    passphrase: { file: ~/shop-keys/passphrase.txt }
    credentials: { file: ~/shop-keys/s3.env }
dns_providers:
  example.com: { type: cloudflare, token: { file: ~/shop-keys/token.txt } }
alerts:
  team: { type: slack, url: { file: ~/shop-keys/slack-url.txt } }
  monitor: { type: monitor, url: { file: ~/shop-keys/monitor-url.txt } }
