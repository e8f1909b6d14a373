# The stack of the operation `scale-shared`. Each container leaves a file with its ID in the volume.
x-writer: &writer
  image: local/base
  pull_policy: never
  command:
    - sh
    - -c
    - touch /data/$$(grep -o '[0-9a-f]*/hostname ' /proc/self/mountinfo | cut -c1-12); sync /data; exec sleep 9999
  stop_grace_period: 0s
  volumes: ['${RUNTIME}/usr:/usr:ro', 'data:/data']

services:
  web: *writer
  worker: *writer

volumes:
  data:
