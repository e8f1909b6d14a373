/** What the leader stores while it judges releases and replaces tasks. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { publicKeyOf } from '../../src/main/cluster/ssh/authorized-key.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { HOME, type StoredHost } from '../../test/support/stored-host.ts';
import { expectStored, untilStored } from './expected.ts';

const DEPLOY = 'skein stack deploy --resolve-image never';

const PEERS_STACK = `
services:
  server:
    image: busybox
    command: [sh, -c, 'echo $RELEASE >/tmp/index.html; exec httpd -f -h /tmp']
    stop_grace_period: 1s
    deploy: { labels: { com.skein.peer: 'true' }, placement: { constraints: [node.hostname==a] } }
  client:
    image: busybox
    command: [sh, -c, 'exec 2>/dev/null; mkdir /data/once && exit 1; while sleep 1; do wget -qO /data/page http://server; done']
    restart: always
    stop_grace_period: 1s
    depends_on: [server]
    volumes: ['data:/data']
volumes: { data: {} }
`;

const CLOSED_STACK = `
services:
  web:
    image: busybox
    command:
      - sh
      - -c
      - |
        mkdir /tmp/cgi-bin; cd /tmp; echo 200 >status
        printf '#!/bin/sh\\necho Status: $$(cat /tmp/status); echo; echo $RELEASE\\n' >cgi-bin/index.cgi
        chmod +x cgi-bin/index.cgi; exec httpd -f
    stop_grace_period: 1s
    deploy: { placement: { constraints: [node.hostname==a] } }
    x-skein: { routes: [{ host: paused.localhost, port: 80, tls: 'off' }] }
`;

const STAYS_STACK = `
x-task: &task
  image: busybox
  restart: always
  stop_grace_period: 1s
  deploy: { placement: { constraints: [node.hostname==a] } }
services:
  api: { <<: *task, command: [sh, -c, 'echo $RELEASE >/tmp/index.html; exec httpd -f -h /tmp'], expose: [80] }
  worker:
    <<: *task
    command: [sh, -c, 'test $RELEASE = 1 && exec sleep 9999']
    depends_on: { api: { condition: service_healthy } }
`;

const UPGRADE_STACK = `
x-task: &task
  restart: always
  stop_grace_period: 1s
  deploy: { placement: { constraints: [node.hostname==a] } }
services:
  db: { <<: *task, image: '$IMAGE', command: [sleep, '9999'], volumes: ['data:/data'] }
  api: { <<: *task, image: busybox, command: [sh, -c, 'test $RELEASE = 1 && exec httpd -f'], expose: [80] }
volumes: { data: {} }
`;

const STARTING_STACK = `
services:
  web:
    image: busybox
    command: [sleep, '9999']
    stop_grace_period: 1s
    ports: ['18082:80']
    healthcheck: { test: [CMD, 'false'] }
    deploy: { replicas: 0, placement: { constraints: [node.hostname==a] } }
    x-skein: { start_timeout: 1h }
`;

const ONE_TIME_STACK = `
x-task: &task
  image: busybox
  stop_grace_period: 1s
  healthcheck: { test: [CMD, 'true'] }
  deploy: { placement: { constraints: [node.hostname==a] } }
services:
  migrate: { <<: *task, command: ['true'] }
  worker:
    <<: *task
    command: [sleep, '9999']
    depends_on: { migrate: { condition: service_completed_successfully } }
    x-skein: { unhealthy: replace }
  seed: { image: busybox, command: ['true'] }
  stuck: { image: busybox, deploy: { replicas: $REPLICAS, placement: { constraints: [node.labels.absent==true] } } }
`;

const BEFORE_PRUNING = `
services:
  old: { image: busybox, deploy: { replicas: 0 } }
  web: { image: busybox, depends_on: [old], deploy: { replicas: 0 } }
  stuck: { image: busybox, deploy: { replicas: 0, placement: { constraints: [node.labels.absent==true] } } }
`;

const AFTER_PRUNING = `
services:
  web: { image: busybox, deploy: { replicas: 1, placement: { constraints: [node.labels.absent==true] } } }
  stuck: { image: busybox, deploy: { replicas: 1, placement: { constraints: [node.labels.absent==true] } } }
`;

const WAITING_STACK = `
services:
  web: { image: busybox, deploy: { replicas: $REPLICAS, placement: { constraints: [node.labels.absent==true] } } }
`;

const DELEGATED_STACK = `
services:
  web: { image: busybox, command: [sleep, '$REPLICAS'], deploy: { replicas: $REPLICAS, placement: { constraints: [node.labels.absent==true] } } }
`;

const DEPLOYER_KEY =
  'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIxBGwEANW66Iu4yQtvOuscy+YrruHqKlwVZOSEc3BEM';

/** A client that exits once while its server starts, and an update of that server, which declares no port. `a` must be the only node. */
export async function addServerAndClient(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'peers.yaml'), PEERS_STACK);
  await a.sh(`export RELEASE=1; ${DEPLOY} -c peers.yaml peers`);
  await expectStored(a, 'a peer', 'an exit while waiting');
  await a.until('skein exec peers_client -- grep 1 /data/page');
  await a.sh(`export RELEASE=2; ${DEPLOY} -c peers.yaml peers`);
  await expectStored(
    a,
    "a predecessor's ports",
    'a port that must reply',
    'a choice of ports',
    'a required port',
  );
}

/** A release whose worker fails beside a changed server. The worker is then stopped, because it would keep restarting. */
export async function addReleaseThatStays(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'stays.yaml'), STAYS_STACK);
  await a.sh(`
    export RELEASE=1; ${DEPLOY} -c stays.yaml stays
    RELEASE=2; code=0; ${DEPLOY} -c stays.yaml stays || code=$?
    test $code = 4
    skein service stop stays_worker`);
  await expectStored(
    a,
    "a service's source",
    'an exposed port',
    'a service that is awaited as healthy',
    'a release that stays',
  );
}

/** A release that is undone, except for its database's new image. */
export async function addKeptUpgrade(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'upgrade.yaml'), UPGRADE_STACK);
  await a.sh(`
    docker -H unix://${a.engine.socketPath} tag busybox busybox:next
    export RELEASE=1 IMAGE=busybox; ${DEPLOY} -c upgrade.yaml upgrade
    RELEASE=2; IMAGE=busybox:next; code=0; ${DEPLOY} -c upgrade.yaml upgrade || code=$?
    test $code = 5`);
  await expectStored(a, 'a kept upgrade');
}

/** An open check that began after a service had finished, a migration with a health check, and a service that has failed in its deploy. */
export async function addOneTimeServices(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'once.yaml'), ONE_TIME_STACK);
  await a.sh(`
    export REPLICAS=0; ${DEPLOY} -c once.yaml once
    REPLICAS=1; ${DEPLOY} --detach --timeout 0 -c once.yaml once
    echo 'services: { import: { image: busybox, command: "false" } }' >tried.yaml
    ${DEPLOY} -c tried.yaml tried || true`);
  await expectStored(
    a,
    'a finished service',
    'a migration with a health check',
    'a worker that is replaced when unhealthy',
    'a failure in a deploy',
  );
}

/** A published port whose only task never gets healthy. */
export async function addStartingService(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'starting.yaml'), STARTING_STACK);
  await a.sh(`${DEPLOY} -c starting.yaml starting; skein service scale --detach starting_web=1`);
  await untilStored(a, 'a starting task', ({ tasks }) =>
    tasks
      .filter(({ serviceAnnotations }) => serviceAnnotations.name === 'starting_web')
      .some(({ status }) => status.state === TaskState.STARTING),
  );
}

/** Two checks that stay open, because their tasks have no node, and a release that the leader has ended. */
export async function addOpenChecks(a: StoredHost): Promise<void> {
  const files = { before: BEFORE_PRUNING, after: AFTER_PRUNING, waiting: WAITING_STACK };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(HOME, `${name}.yaml`), text);
  const detached = `${DEPLOY} --detach --timeout 0`;
  await a.sh(`${DEPLOY} -c before.yaml pruned; skein service scale --detach pruned_stuck=1`);
  await untilStored(a, 'a task without a node', ({ tasks }) =>
    tasks
      .filter(({ serviceAnnotations }) => serviceAnnotations.name === 'pruned_stuck')
      .some(({ status }) => status.state === TaskState.PENDING && status.err !== ''),
  );
  await a.sh(`${detached} --prune -c after.yaml pruned`);
  await expectStored(a, 'a retired service', 'a failing service');
  await a.sh(`export REPLICAS=0; ${detached} -c waiting.yaml continued`);
  await expectStored(a, 'an unattended release');
  await a.sh(
    `export REPLICAS; for REPLICAS in 1 2; do ${detached} -c waiting.yaml continued; done`,
  );
  await expectStored(a, 'a continued check');
}

/** A deployer's release whose check stays open, so its token may still restore the spec that it has replaced. */
export async function addUndoRight(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'delegated.yaml'), DELEGATED_STACK);
  const { fingerprint } = publicKeyOf(DEPLOYER_KEY);
  const forced = `skein dial-stdio --as robot --key ${fingerprint} --socket ${HOME}/a/control.sock`;
  await a.sh(`
    echo '${DEPLOYER_KEY}' | skein token create robot --role deployer --stack delegated --ssh-key -
    export REPLICAS=0; ${DEPLOY} -c delegated.yaml delegated`);
  await a.shAsLaptop(
    `export REPLICAS=1; ${DEPLOY} --socket ssh://root@a.invalid --detach --timeout 0 -c delegated.yaml delegated`,
    forced,
  );
  await expectStored(a, 'an undo right', 'a replaced spec');
}

/** A release that began while the application showed its own maintenance page. */
export async function addClosedRoute(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'paused.yaml'), CLOSED_STACK);
  await a.sh(`
    export RELEASE=1; ${DEPLOY} -c paused.yaml paused
    skein exec paused_web -- sh -c 'echo 503 >/tmp/status'
    export RELEASE=2; ${DEPLOY} -c paused.yaml paused`);
  await expectStored(a, 'a route that its application had closed');
}
