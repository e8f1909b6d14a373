/**
 * `node tools/state-fixture.ts NAME [COMMIT]` writes test/fixtures/state/NAME: a host with one of everything that
 * this commit stores (default: the working tree). With `--pools` before the name, it writes two hosts with volume pools
 * instead. It needs root. See docs/contributing/testing.md.
 */
import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { hashSync } from 'bcryptjs';
import { connect } from '../src/main/api.ts';
import { HOST_BINDING } from '../src/shared/model/networks/default-address.ts';
import { DETECTED_ADDRESS_LABEL } from '../src/shared/model/networks/public-addresses.ts';
import { VolumeOperationStep } from '../src/shared/wire/gen/volume_records.ts';
import { filesContaining } from '../test/support/files-containing.ts';
import { LabNetwork } from '../test/support/lab-network.ts';
import { oldVersion } from '../test/support/old-version.ts';
import { startPebble } from '../test/support/pebble.ts';
import { run } from '../test/support/run.ts';
import {
  HOME,
  HOST_ARCHIVE,
  makeHome,
  POOL_ADDRESSES,
  POOLS_ARCHIVE,
  readImage,
  type Recorded,
  StoredHost,
} from '../test/support/stored-host.ts';
import { FILES, FIXTURES, PAYLOAD } from '../test/support/stored-state.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import { WAIT_MS } from '../test/support/hosts.ts';
import { startKnot } from '../test/support/knot.ts';
import {
  addBackedUpFile,
  addBuiltImage,
  addPreview,
  addCarriedArchive,
  addDataToLose,
  addDataToStrand,
  addEarlyRestore,
  addHandMadeVolume,
  addImageVolume,
  addLostLog,
  addRemovedFile,
  addRemovedStack,
  addSkippedPath,
  handleStrandedData,
  recoverLostData,
  writeProject,
} from './state-fixture/data.ts';
import { assertHasExpected, assertHasSavedTables, expectStored } from './state-fixture/expected.ts';
import { addKeptAddress, addMovedRoute, drainForPatch } from './state-fixture/patch.ts';
import {
  addKeptUpgrade,
  addClosedRoute,
  addOneTimeServices,
  addOpenChecks,
  addReleaseThatStays,
  addServerAndClient,
  addStartingService,
  addUndoRight,
} from './state-fixture/releases.ts';

const ROOT = join(import.meta.dirname, '..');

const STACK = `
services:
  db:
    image: busybox
    command: [sh, -c, 'test -e /data/row || cp /run/secrets/key /data/row; cat /data/row; exec sleep 9999']
    stop_grace_period: 1s
    secrets: [key]
    volumes: ['data:/data']
  web:
    image: busybox
    command: [httpd, -f, -h, /site]
    stop_grace_period: 1s
    cpu_shares: 512
    pull_policy: never
    cpu_quota: 100000
    cpu_period: 50000
    configs: [{ source: site, target: /site/index.html }]
    ports: ['18080:80']
    deploy: { placement: { constraints: [node.labels.zone==a] } }
    x-skein:
      routes:
        - shop.localhost
        - acme.example.com
        - { host: own.example.com, tls: own }
        - { host: shop.localhost, path: /staff, strip_path: true, auth: { basic: staff } }
        - { host: closed.localhost, tls: 'off' }
        - { host: shop.managed.test, tls: 'off', dns: managed }
  files:
    image: busybox
    command: [sh, -c, 'echo written >/anonymous/row; exec sleep 9999']
    stop_grace_period: 1s
    volumes: ['${HOME}/vault:/bound', /anonymous]
    entrypoint: []
    environment: [UNSET_IN_FIXTURE]
    logging: { options: { max-size: 1m } }
  nightly:
    image: busybox
    command: ['true']
    deploy: { mode: replicated-job }
    x-skein: { schedule: '0 0 29 2 *' }
secrets: { key: { file: payload }, staff: { file: staff } }
configs: { site: { file: payload } }
x-skein: { max_pause: 30s }
volumes:
  data:
    x-skein:
      max_pause: 1m
      copies: { count: 1, every: 1h, pause: false }
      backup: { to: vault, schedule: '0 0 29 2 *', keep: { last: 5 }, before: ['true'], exclude: ['*.tmp'],
        drill: { schedule: '0 0 29 2 *', timeout: 5m, check: [test, -s, /data/row] } }
`;

const PAIR_STACK = `
x-task: &task
  image: busybox
  command: [sh, -c, 'echo written >/data/row; exec sleep 9999']
  stop_grace_period: 1s
  deploy: { placement: { constraints: [node.hostname==a] } }
services:
  db: { <<: *task, volumes: ['rows:/data'] }
  web: { <<: *task, volumes: ['files:/data'] }
volumes: { rows: {}, files: {} }
`;

const JOBS_STACK = `
services:
  migrate: { image: busybox, command: [echo, '$RELEASE'], restart: 'no' }
  web:
    image: busybox
    command: [sleep, '999$RELEASE']
    stop_grace_period: 1s
    depends_on: { migrate: { condition: service_completed_successfully } }
`;

const SITE_STACK = `
services:
  web:
    image: busybox
    command: [sh, -c, 'echo site $RELEASE >/tmp/index.html; exec httpd -f -h /tmp']
    stop_grace_period: 1s
    deploy: { update_config: { parallelism: 1 } }
    x-skein: { routes: [{ host: site.localhost, port: 80, tls: 'off' }] }
`;

const NEEDY_STACK = `
services:
  db:
    image: busybox
    command: [sleep, '9999']
    stop_grace_period: 1s
    deploy: { placement: { constraints: [node.labels.needed==true] } }
  web:
    image: busybox
    command: [httpd, -f]
    stop_grace_period: 1s
    ports: ['18098:80']
    depends_on: [db]
`;

const SENT_STACK = `
x-task: &task
  image: busybox
  stop_grace_period: 1s
  deploy: { placement: { constraints: [node.hostname==a] } }
services:
  web:
    <<: *task
    command: [sleep, '9999']
    ports: ['18081:80']
    volumes: ['./settings:/settings', './acme.json:/acme.json', '${HOME}/created:/created', './conf:/conf', './public:/public:ro']
  sidecar: { <<: *task, command: [sleep, '9999'], network_mode: 'service:web' }
  seed: { <<: *task, command: [sh, -c, 'echo run >>/settings/runs'], volumes: ['./settings:/settings'] }
`;

/** A cluster that was restored stores that its earlier targets are read-only, or with `--resume-backups` its writer ID. */
async function restoreItself(a: StoredHost, flags = ''): Promise<void> {
  await a.until('skein node ls | grep ready');
  await a.backUp('first.backup');
  const oldId = await a.sh('skein node ls -q');
  assert.equal((await a.daemon.stop()).code, 0);
  await a.sh(
    `rm -r a/state; skein cluster restore first.backup --state-dir a/state ${flags}; rm first.backup`,
  );
  // As on a host that has left a cluster with written files. The paths of all later files depend on it.
  await a.sh(
    'umask 077; mkdir -p a/state/worker/files; echo left >a/state/worker/files/generation',
  );
  a.daemon.start();
  await a.until(`skein node rm --force ${oldId}`);
  await a.until('skein node ls | grep ready');
}

/** Creates the backup target, and returns the manager to its state from before a backup. */
async function addUnknownBackup(a: StoredHost): Promise<void> {
  const restartAfter = async (line: string): Promise<void> => {
    assert.equal((await a.daemon.stop()).code, 0);
    await a.sh(line);
    a.daemon.start();
    await a.until('skein exec rewound -- test -e /data/row');
  };
  await a.sh(`
    echo 'for this fixture only' >passphrase
    skein backup target create vault ${HOME}/vault --passphrase-file passphrase
    skein service create -q --name rewound --resolve-image never --stop-grace-period 1s \\
      --mount type=volume,src=rewound,dst=/data busybox sh -c 'touch /data/row; exec sleep 9999'`);
  await restartAfter('cp -a a/state/raft earlier-raft');
  await a.until('skein backup create --target vault rewound');
  await restartAfter('rm -r a/state/raft; mv earlier-raft a/state/raft');
  await a.until('skein problems | grep unknown-backup');
  await a.sh('skein service rm rewound');
}

/** A bridge's default address, and a port that overrides it. */
async function addBoundNetwork(a: StoredHost): Promise<void> {
  const ports = ['0.0.0.0:18090:80', '[::]:18090:80'];
  const file = {
    services: { web: { image: 'busybox', ports, deploy: { replicas: 0 } } },
    networks: { default: { driver: 'bridge', driver_opts: { [HOST_BINDING]: '127.0.0.1' } } },
  };
  await a.sh(
    `echo '${JSON.stringify(file)}' | skein stack deploy --resolve-image never -c - bound`,
  );
  await expectStored(a, 'a port on all addresses');
}

/** Everything but volumes and services. Resolves with the API token. */
async function addSettings(a: StoredHost, undo: Undo): Promise<string> {
  const challenges = { host: a.namespace.address, port: 80 };
  const pebble = await startPebble(undo, { challenges, prefix: a.namespace.prefix });
  await a.sh(`
    skein cluster update --acme-directory ${pebble.directoryUrl} --acme-ca-file ${pebble.caFile}
    skein node update --label-add zone=a a
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 -keyout own.key -out own.pem \\
      -subj /CN=own -addext subjectAltName=DNS:own.example.com
    skein cert add own --cert own.pem --key own.key
    echo password | skein registry login registry.example.com -u ana --password-stdin
    echo http://127.0.0.1:9/hook | skein alert add team --url-file - --after 1s --only node-down
    echo http://127.0.0.1:9/ping | skein alert add monitor --url-file - --type monitor
    printf '%s\\n' 'PLAIN=first' 'QUOTED="two\\nlines, \\$5"' GONE=1 | skein env import --stack stored -
    echo '${PAYLOAD}' | skein env set --stack stored --yes PLAIN
    skein env rm --stack stored --yes GONE
    printf '%s\\n' PASSWORD=first 'URL=db://\${PASSWORD}@\${COMPOSE_PROJECT_NAME}' 'PORT=\${PORT:-80}' | skein env import --stack linked -
    echo 'pa$$w$URL' | skein env set --stack linked --yes PASSWORD
    skein console --print
    skein token create brief --role viewer --expires 1s -q
    tar -cf - payload | docker -H unix://${a.engine.socketPath} import - note:1
    skein image push note:1
    ${readImage('note')}`);
  await a.sh(`echo 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIxBGwEANW66Iu4yQtvOuscy+YrruHqKlwVZOSEc3BEL' |
    skein token create ci --role deployer --stack shop --ssh-key - --hosts shop.test,:8080 --images-from staging`);
  // No such user exists, so the manager stores its record and writes no authorized_keys.
  await a.sh('echo ssh://absent@a.invalid >a/state/ssh-address');
  await a.until('skein problems | grep ssh-keys');
  return a.sh('skein token create ana --role operator --allow exec --stack shop --expires 90d -q');
}

/** Turning it on takes three managers, but a fixture has one. */
async function turnOnFailover(a: StoredHost, c: StoredHost): Promise<void> {
  await a.until(`skein node ls | grep ' c .*ready'`);
  await a.sh('skein node promote b c');
  const update = 'skein volume update --mode follow --copy-every 1h --failover auto --max-loss 2h';
  await a.until(`${update} leased`);
  await a.sh(`${update} --failover-after 30s rescued`);
  for (const name of ['c', 'b']) await a.until(`skein node demote ${name}`);
  await a.until(`skein node ls >nodes && ! grep -i reachable nodes`);
  assert.equal((await c.daemon.stop()).code, 0);
  await c.engine.stop();
  await a.until('skein node rm --force c');
  await a.until(`skein node ls | grep ' b .*ready'`);
}

/** `a` holds the lease of `leased`. `rescued` fails over to it when `b` stops. */
async function addLeases(a: StoredHost): Promise<void> {
  for (const [name, standby] of Object.entries({ leased: 'b', rescued: 'a' })) {
    await a.sh(`
      skein node update --availability pause ${standby}
      skein service create -q --name ${name} --resolve-image never --stop-grace-period 1s \\
        --mount type=volume,src=${name},dst=/data busybox sh -c 'touch /data/row; exec sleep 9999'
      skein node update --availability active ${standby}`);
    // This obstacle is named only when there is no other.
    await a.until(`skein volume inspect ${name} --format json | grep 'it takes 3 managers'`);
  }
}

/** Leaves two volumes that were restored in one operation of two parts. */
async function addJointRestore(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'pair.yaml'), PAIR_STACK);
  await a.sh(`
    skein stack deploy --resolve-image never -c pair.yaml pair
    skein backup create --target vault pair_rows pair_files
    skein backup restore --yes --target vault pair_rows pair_files
    skein stack rm pair`);
}

async function addDeployerBackup(a: StoredHost): Promise<void> {
  using cluster = connect(join(HOME, 'a/control.sock'));
  const recordIds = [JSON.parse(await a.sh('skein backup ls --format json shop_data')).volumeId];
  const { errors } = await cluster.backups.CreateDeployerBackup({ stack: 'shop', recordIds });
  assert.deepEqual(errors, []);
  await a.sh(`skein backup ls --format json shop | grep '"byDeployer":true'`);
}

/** Outages whose message has not been delivered. In one, the address needs a service that is down. */
async function addOutage(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'needy.yaml'), NEEDY_STACK);
  await a.sh(`
    skein node update --label-add needed=true a
    skein stack deploy --resolve-image never -c needy.yaml needy
    skein node update --label-rm needed a`);
  await a.until(`skein problems | grep 18098`);
  await a.sh(`
    echo http://127.0.0.1:9/hook | skein alert add sites --url-file - --after 1s --only outage
    skein service create -q -d --name nowhere --resolve-image never --publish 18099:80 \\
      --constraint node.labels.absent==true busybox`);
  await expectStored(a, 'an outage', "an outage's text", 'an address that needs a service');
  await a.until(`skein alert ls --format json | grep sites | grep '"failingSince":"'`);
  await a.sh('skein alert mute sites --for 2d; skein service rm nowhere; skein stack rm needy');
}

/** Leaves `shop_data` on `a`, with a backup, a standby copy and data that was set aside, and `b` down. */
async function addVolumes(a: StoredHost, b: StoredHost): Promise<void> {
  await a.sh(`
    skein volume update --mode pinned later
    skein volume update --mode follow shop_data
    skein node update --availability pause b
    skein stack deploy --yes --resolve-image never -c compose.yaml --message First shop
    skein route maintenance closed.localhost on
    skein node update --availability active b
    skein volume move shop_data b
    skein volume move shop_data a
    skein backup create shop_data`);
  await addDeployerBackup(a);
  await a.sh(`
    skein backup drill shop_data
    skein backup restore --yes shop_data`);
  await a.until(`skein volume ls --all | grep -i 'shop_data.*standby'`);
  await a.until(`test "$(skein cert ls | grep -c valid)" = 3`);
  assert.equal((await b.daemon.stop()).code, 0);
  await b.daemon.kill(); // Its traffic process would renew the lease of `rescued`.
  await a.until(`skein alert ls --format json | grep team | grep '"failingSince":"'`);
  await a.sh('skein alert mute team --for 2d');
  // The order to delete this stays stored while the node is down.
  await a.sh(
    `skein volume rm --yes $(skein volume ls --all | awk '/shop_data/ && $2 == "b" && !/standby/ { print $1; exit }')`,
  );
}

/**
 * A rollback that has skipped a job, an abandoned and a stopped job, a release that knows which routes answered before
 * it, one whose check is open, and an unfinished update whose old task serves a route on its old port.
 */
async function addUpdates(a: StoredHost): Promise<void> {
  writeFileSync(join(HOME, 'jobs.yaml'), JOBS_STACK);
  writeFileSync(join(HOME, 'site.yaml'), SITE_STACK);
  await a.sh(`
    export RELEASE
    for RELEASE in 1 2; do skein stack deploy --resolve-image never -c jobs.yaml jobs; done
    for RELEASE in 1 2; do skein stack deploy --resolve-image never -c site.yaml site; done
    skein service inspect site_web --format json | grep routed-action,order
    skein stack rollback jobs
    skein service inspect jobs_web --format json | grep com.skein.skipped-jobs
    skein service inspect jobs_migrate --format json | grep com.skein.completed-for
    echo 'services: { job: { image: busybox, command: "false", restart: "no", deploy: { mode: replicated-job } } }' >failed.yaml
    skein stack deploy --resolve-image never -c failed.yaml failed || true
    skein service inspect failed_job --format json | grep com.skein.abandoned-run
    sed s/false/true/ failed.yaml | skein stack deploy --resolve-image never -c - undone
    skein stack deploy --atomic --resolve-image never -c failed.yaml undone || true
    skein service inspect undone_job --format json | grep '"com.skein.abandoned-run":"undone"'
    echo 'services: { cron: { image: busybox, command: "false", restart: "no" }, web: { image: busybox, user: "1", deploy: { replicas: 0 } } }' >broken.yaml
    skein stack deploy --resolve-image never -c broken.yaml broken || true
    sed s/1/2/ broken.yaml | skein stack deploy --resolve-image never -c - broken || true
    echo 'services: { web: { image: busybox, deploy: { replicas: 0 } } }' >open.yaml
    skein stack deploy --resolve-image never -c open.yaml checked
    sed 's/replicas: 0/placement: { constraints: [node.labels.absent==true] }/' open.yaml |
      skein stack deploy --detach --timeout 0 --resolve-image never -c - checked
    echo 'services: { a: &job { image: busybox, mem_reservation: 8m, volumes: ["rows:/rows"], deploy: { mode: replicated-job }, x-skein: { schedule: "0 0 29 2 *" } }, b: *job }' >group.yaml
    echo 'volumes: { rows: {} }' >>group.yaml
    skein stack deploy --resolve-image never -c group.yaml group
    skein service inspect group_a --format json | grep com.skein.data-group.reservations
    skein service create -q --name nightly --resolve-image never --mode replicated-job --schedule @daily busybox true
    skein service stop nightly
    skein service create -q --name moved --resolve-image never --stop-grace-period 1s --replicas 2 \\
      --update-delay 24h --env PORT=80 --label com.skein.route.0=moved.localhost:80,tls=off \\
      busybox sh -c 'echo port $PORT >/tmp/index.html; exec httpd -f -h /tmp -p $PORT'
    skein service update --detach --env-add PORT=81 --label-add com.skein.route.0=moved.localhost:81,tls=off moved`);
  const curl = `curl -sS --noproxy '*' -H 'Host: moved.localhost' http://${a.namespace.address}`;
  for (const port of [81, 80]) await a.until(`${curl} | grep 'port ${port}'`);
}

/** A second copy of `leased`, which keeps the first as its previous one, and an out-of-memory kill. */
async function addCopyAndKill(a: StoredHost): Promise<void> {
  const copiedAt = `skein volume inspect leased --format json | grep -o '"copiedAt": *"[^"]*"'`;
  await a.sh(`${copiedAt} >first; skein volume update --copy-every 10s leased`);
  await a.until(`${copiedAt} >second && ! cmp first second`);
  await a.sh(`
    skein volume update --copy-every 1h leased
    skein service create -q --name leak --resolve-image never --stop-grace-period 1s --limit-memory 16m \\
      --constraint node.hostname==a busybox sh -c 'sleep 3; dd if=/dev/zero of=/dev/null bs=64M count=1; exec sleep 9999'`);
  await a.until('skein problems | grep out-of-memory');
}

/** A sent directory with a conflict and an ignored file, a changed sent file, withheld keys, a created directory, a group, and a service that has finished. */
async function addSentFiles(a: StoredHost): Promise<void> {
  writeProject('sent', {
    'compose.yaml': SENT_STACK,
    'cluster.yaml':
      'servers: { "ssh://a.invalid": {} }\nalerts: { a: { url: { file: settings/key } }, b: { url: { file: public/key } } }',
    'settings/key': 'http://127.0.0.1:9/a\n',
    'public/key': 'http://127.0.0.1:9/b\n',
    'public/page': 'sent\n',
    'conf/site': 'unchanged\n',
    // An empty file may become a database, so the node records its writers.
    'acme.json': '',
    'settings/site': 'first\n',
  });
  await a.sh(
    `cd sent; git init -q --template=; echo '*.json' >.gitignore; echo 1 >settings/seed.json; chown 1000:1000 acme.json`,
  );
  await a.deploySent();
  await a.sh(`
    skein exec sent_web -- sh -c 'for file in /settings/site /settings/seed.json /acme.json /created/row; do echo written >$file; done'
    ls a/state/worker/files/*/file.writers a/state/worker/files/generation
    echo second >sent/settings/site`);
  await a.deploySent('sent', '--yes');
  await a.until('skein problems | grep files-replaced');
  await a.until(`skein exec sent_web -- cat /settings/runs | wc -l | grep -x 2`);
  await expectStored(a, "a written file's state", "an archive's keys", "a service's keys");
  await a.sh(`grep -r '"withheld":{"ms":[0-9]*,"paths":."key"' a/data/volumes/*/.skein-sent`);
}

/** What goes into a fixture. Its paths are below `HOME`, where the cluster's backup is too. */
type Written = {
  readonly archive: string;
  readonly parts: readonly string[];
  readonly recorded: object;
};

async function writeHost(undo: Undo, entry: string): Promise<Written> {
  writeFileSync(join(HOME, 'payload'), `${PAYLOAD}\n`);
  writeFileSync(join(HOME, 'staff'), `ana:${hashSync('fixture', 4)}\n`);
  writeFileSync(join(HOME, 'compose.yaml'), STACK);
  const network = new LabNetwork(undo);
  const a = await StoredHost.start(undo, network, 'a', { flags: ['manager'], entry });
  await restoreItself(a, '--resume-backups');
  await a.sh(`
    skein token create restored --role viewer
    skein service create -q --name held --resolve-image never --replicas 0 busybox`);
  await restoreItself(a);
  await addClosedRoute(a);
  await addUnknownBackup(a);
  await addBuiltImage(a);
  await addPreview(a);
  await addSkippedPath(a);
  await addBackedUpFile(a);
  await addOneTimeServices(a);
  await addBoundNetwork(a);
  await addReleaseThatStays(a);
  await addKeptUpgrade(a);
  await addStartingService(a);
  await addLostLog(a);
  await addSentFiles(a);
  await addCarriedArchive(a);
  await addRemovedFile(a);
  await addRemovedStack(a);
  await addImageVolume(a);
  await addHandMadeVolume(a);
  await addServerAndClient(a);
  const joins = [
    `--join-addr=${a.namespace.address}:2377`,
    `--join-token=${await a.sh('skein cluster token -q worker')}`,
  ];
  const b = await StoredHost.start(undo, network, 'b', { flags: ['worker', ...joins], entry });
  await a.until(`skein node ls | grep ' b .*ready'`);
  await addMovedRoute(a);
  await addKeptAddress(a);
  const c = await StoredHost.start(undo, network, 'c', { flags: ['worker', ...joins], entry });
  const lostVolume = await addDataToLose(a);
  await turnOnFailover(a, c);
  await recoverLostData(a, lostVolume);
  await addLeases(a);
  await addDataToStrand(a);
  const token = await addSettings(a, undo);
  await using running = new AsyncDisposableStack();
  const zone = { zone: 'managed.test', address: '127.0.0.1', port: 5300 };
  const knot = await startKnot({
    ...zone,
    directory: join(HOME, 'knot'),
    prefix: a.namespace.prefix,
  });
  running.defer(knot.stop);
  await a.sh(`
    skein node update --public-addr 192.0.2.1 a
    skein node update --label-add ${DETECTED_ADDRESS_LABEL}=192.0.2.1 a
    skein dns provider create rfc2136 --zone ${zone.zone} --server ${knot.server} \\
      --key-name ${knot.keyName} --key-file ${knot.keyFile}
    skein dns resume`);
  await addCopyAndKill(a);
  await addJointRestore(a);
  await addEarlyRestore(a);
  await addVolumes(a, b);
  await a.until('skein exec rescued -- test -e /data/row');
  await handleStrandedData(a);
  await addOutage(a);
  await addUpdates(a);
  await addOpenChecks(a);
  await addUndoRight(a);
  await drainForPatch(a, 'b');
  await a.until(`skein dns ls | grep '192.0.2.1.*ok'`);
  await a.sh(
    `curl -sS --noproxy '*' -H 'Host: shop.localhost' http://${a.namespace.address}/logged`,
  );

  const ownRoot = readFileSync(join(HOME, 'own.pem'), 'utf8');
  const recorded: Recorded = { rows: await a.rows(), writtenAtMs: Date.now(), token, ownRoot };
  await a.backUp(FILES.backup);
  await a.sh('ls a/state/worker/disk.json vault/writers/*/*/claim');
  assertHasExpected(join(HOME, FILES.backup));
  assert.equal((await a.daemon.stop()).code, 0);
  await a.daemon.kill(); // The traffic process outlives a stop.
  await assertHasSavedTables(join(HOME, 'a/state'));
  await a.sh('grep startedAt a/data/volumes/intact.skein-*/skein-copy.json');
  await a.engine.stop();
  const stackFiles = ['compose.yaml', 'payload', 'staff', 'sent', 'created', 'early'];
  const parts = ['a/state', 'a/data/volumes', 'a/data/engine-id', 'vault', ...stackFiles];
  return { archive: HOST_ARCHIVE, parts, recorded };
}

/** `copied` on `a` and `rescued` on `b` start in the pool, and have a copy in the other one. */
async function addPooledCopies(a: StoredHost): Promise<void> {
  for (const [name, standby] of Object.entries({ copied: 'b', rescued: 'a' })) {
    await a.sh(`
      skein volume update --mode follow --copies 1 --copy-every 1h ${name}
      skein node update --availability pause ${standby}
      skein service create -q --name ${name} --resolve-image never --stop-grace-period 1s \\
        --mount type=volume,src=${name},dst=/data busybox sh -c 'test -e /data/row || echo ${PAYLOAD} >/data/row; exec sleep 9999'
      skein node update --availability active ${standby}`);
  }
  for (const name of ['copied', 'rescued'])
    await a.until(`skein volume inspect ${name} --format json | grep '"copiedAt": *"'`);
}

/**
 * Two unfinished moves into the pool. `moving` waits for its task to stop. `tried` is on trial: in the pool, its first task
 * never gets healthy, and later ones fail.
 */
async function addPoolMoves(a: StoredHost): Promise<void> {
  const create = 'skein service create -q --resolve-image never --constraint node.hostname==a';
  await a.sh(`
    ${create} --name moving --mount type=volume,src=moving,dst=/data \\
      --stop-grace-period 1h busybox sh -c 'echo ${PAYLOAD} >>/data/row; exec sleep 9999'
    ${create} --name tried --mount type=volume,src=tried,dst=/data \\
      --stop-grace-period 1s --restart-delay 1s \\
      --health-cmd 'test -e /tmp/outside' --health-interval 1s --health-start-period 1h busybox sh -ec '
        echo ${PAYLOAD} >>/data/row
        if grep " /data btrfs " /proc/mounts; then mkdir /data/once; else touch /tmp/outside; fi
        exec sleep 9999'
    skein volume move --detach --pool tried`);
  await a.until('test -e a/data/skein-pool/volumes/tried/_data/once');
  // A node sends one move at a time, so this one is the last.
  await a.sh('skein volume move --detach --pool moving');
}

async function writePools(undo: Undo, entry: string): Promise<Written> {
  const network = new LabNetwork(undo);
  const start = (name: 'a' | 'b', ...flags: string[]): Promise<StoredHost> =>
    StoredHost.start(undo, network, name, { flags, entry, address: POOL_ADDRESSES[name] });
  const a = await start('a', 'manager');
  await a.until('skein node ls | grep ready');
  const token = await a.sh('skein cluster token -q worker');
  const b = await start(
    'b',
    'worker',
    `--join-addr=${POOL_ADDRESSES.a}:2377`,
    `--join-token=${token}`,
  );
  for (const name of ['a', 'b']) await a.until(`skein node pool create ${name} --size 512M`);
  await addPooledCopies(a);
  await addPoolMoves(a);
  // The next copy begins, and cannot end.
  b.daemon.freeze();
  await a.sh('skein volume update --copy-every 10s copied');
  await until('a copy and both moves are under way', WAIT_MS, async () => {
    const { copied, moving, tried } = await a.volumes();
    const isStopping = moving?.operation?.step === VolumeOperationStep.STOPPING;
    return isStopping && copied?.copyRun !== undefined && tried?.trial !== undefined;
  });
  await Promise.all([a.daemon.kill(), b.daemon.kill()]);
  const recorded = { writtenAtMs: Date.now() };
  for (const [name, host] of Object.entries({ a, b })) {
    await host.engine.docker(
      'rm',
      '--force',
      ...(await host.engine.docker('ps', '-aq')).split('\n'),
    );
    await host.sh(
      `cd ${name}/data; sync -f skein-pool; umount skein-pool; fallocate --dig-holes skein-pool.img`,
    );
    await host.engine.stop();
  }
  copyFileSync(join(HOME, 'now.backup'), join(HOME, FILES.backup));
  const data = ['volumes', 'engine-id', 'skein-pool.img', 'skein-pool.json', 'skein-pool.sh'];
  const parts = ['a', 'b'].flatMap((name) => [
    `${name}/state`,
    ...data.map((part) => `${name}/data/${part}`),
  ]);
  return { archive: POOLS_ARCHIVE, parts, recorded };
}

async function write(
  folder: string,
  commit: string | undefined,
  fill: typeof writeHost,
): Promise<void> {
  using undo = new Undo();
  const entry = commit === undefined ? join(ROOT, 'bin/skein.ts') : oldVersion(commit, undo);
  if (entry === undefined) throw new Error(`cannot find commit ${commit} in this checkout`);
  makeHome(undo);
  const { archive, parts, recorded } = await fill(undo, entry);
  const local = [join(entry, '../..'), ...(hostname().length > 8 ? [hostname()] : [])];
  for (const part of [...parts, FILES.backup]) {
    const found = filesContaining(join(HOME, part), ...local);
    assert.deepEqual(found, [], 'a fixture must not contain paths or the name of this machine');
  }

  mkdirSync(folder, { recursive: true });
  const flags = [
    '--numeric-owner',
    '--sort=name',
    '--sparse',
    '--xattrs',
    '--exclude=restic-cache',
    '--exclude=backingFsBlockDev',
  ];
  run('tar', '-czf', join(folder, archive), ...flags, '-C', HOME, ...parts);
  copyFileSync(join(HOME, FILES.backup), join(folder, FILES.backup));
  writeFileSync(join(folder, FILES.contents), JSON.stringify(recorded, null, 2));
  run(join(ROOT, 'node_modules/.bin/oxfmt'), join(folder, FILES.contents));
}

const hasPools = process.argv[2] === '--pools';
const [name, commit, ...extra] = process.argv.slice(hasPools ? 3 : 2);
if (name === undefined || !/^\w[\w.-]*$/.test(name) || extra.length > 0) {
  process.stderr.write('Usage: node tools/state-fixture.ts [--pools] NAME [COMMIT]\n');
  process.exitCode = 2;
} else await write(join(FIXTURES, name), commit, hasPools ? writePools : writeHost);
