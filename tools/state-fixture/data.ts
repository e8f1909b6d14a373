/** What sent files and volumes store after a removal, a lost host, or a deploy from another checkout. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { serviceMountsRecords } from '../../src/main/workloads/volumes/node-data/stored.ts';
import { volumeRecords } from '../../src/main/workloads/volumes/stored.ts';
import { WAIT_MS } from '../../test/support/hosts.ts';
import { HOME, type StoredHost } from '../../test/support/stored-host.ts';
import { until } from '../../test/support/until.ts';
import { expectStored, untilStored } from './expected.ts';

const BUILT_STACK = `
x-skein: { expendable: true }
services:
  web: { image: busybox, command: [sleep, '9999'], stop_grace_period: 1s, volumes: ['./app:/app'] }
`;

const SQLITE_STACK = `
services:
  db: { image: busybox, command: [sleep, '9999'], stop_grace_period: 1s, volumes: ['./app.db:/app.db'] }
`;

const REMOVED_STACK = `
services:
  web: { image: busybox, command: [sleep, '9999'], stop_grace_period: 1s, volumes: ['./acme.json:/acme.json'] }
`;

const DECLARED_STACK = `
services:
  db: { image: 'declares:1', command: [sh, -c, 'echo written >/declared/row; exec sleep 9999'], stop_grace_period: 1s }
`;

const LOST_STACK = `
x-task: &task
  image: busybox
  command: [sh, -c, 'echo written >/anonymous/row; exec sleep 9999']
  stop_grace_period: 1s
  deploy: { placement: { constraints: ['node.hostname!=b'] } }
services:
  web: { <<: *task, command: [sleep, '9999'], volumes: ['./conf:/conf'] }
  left: { <<: *task, volumes: [/anonymous, 'first:/named'] }
  adopted: { <<: *task, volumes: [/anonymous, 'second:/named'] }
volumes: { first: {}, second: {} }
`;

const EARLY_STACK = `
services:
  db: { image: busybox, command: [sh, -c, 'echo start >>/anonymous/row; exec sleep 9999'], stop_grace_period: 1s,
    volumes: [/anonymous], deploy: { placement: { constraints: [node.hostname==a] } } }
`;

export function writeProject(stack: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    const path = join(HOME, stack, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

/** The second deploy lacks the ignored build. `a` must be the only node. */
export async function addCarriedArchive(a: StoredHost): Promise<void> {
  writeProject('built', {
    'compose.yaml': BUILT_STACK,
    '.gitignore': 'dist\n',
    'app/page': 'first\n',
    'app/dist/bundle': 'built\n',
  });
  await a.sh('git init -q --template= built');
  await a.deploySent('built');
  await a.sh('rm -r built/app/dist; echo second >built/app/page');
  await a.deploySent('built');
  await expectStored(a, 'a carried archive', 'an expendable stack');
  await a.sh('skein service stop built_web');
}

/** `a` must be the only node. */
export async function addRemovedFile(a: StoredHost): Promise<void> {
  writeProject('removed', { 'compose.yaml': REMOVED_STACK, 'acme.json': '{}' });
  await a.deploySent('removed');
  await a.sh(`skein exec removed_web -- sh -c 'echo written >/acme.json'`);
  await untilStored(a, 'the write', ({ resources }) =>
    serviceMountsRecords
      .among(resources)
      .some(({ changedFiles }) => changedFiles.some(({ key }) => key.startsWith('removed:'))),
  );
  await a.sh('skein stack rm removed');
  await expectStored(a, "a removed service's file");
}

const deployFile = (a: StoredHost, stack: string, file: object): Promise<string> =>
  a.sh(
    `echo '${JSON.stringify(file)}' | skein stack deploy --no-build --resolve-image never -c - ${stack}`,
  );

export async function addBuiltImage(a: StoredHost): Promise<void> {
  await a.sh(`tar -cf - staff | docker -H unix://${a.engine.socketPath} import - built-web`);
  const web = { build: { context: '.', args: ['API=staging'] }, deploy: { replicas: 0 } };
  await deployFile(a, 'built', { services: { web } });
  await expectStored(a, 'a built image', 'a build argument');
}

/** A preview with a volume, and its pattern's key and variables. */
export async function addPreview(a: StoredHost): Promise<void> {
  await a.sh(`
    echo 'URL=db://\${COMPOSE_PROJECT_NAME}' | skein env import --stack 'shop-pr-*' -
    ssh-keygen -q -t ed25519 -N '' -C fixture -f previews-key
    skein token create previews --role deployer --stack 'shop-pr-*' --max-stacks 7 \\
      --hosts '*.preview.test' --ssh-key previews-key.pub`);
  const web = {
    image: 'busybox',
    environment: ['URL'],
    volumes: ['data:/data'],
    deploy: { replicas: 0 },
  };
  const settings = { variables: 'cluster', stacks: { 'shop-pr-*': {} } };
  const file = { 'x-skein': settings, services: { web }, volumes: { data: {} } };
  writeFileSync(join(HOME, 'preview.yaml'), JSON.stringify(file));
  await a.sh('skein stack deploy --resolve-image never -c preview.yaml shop-pr-1');
  await expectStored(a, 'a preview', "a pattern's key", "a pattern's variables");
}

export async function addSkippedPath(a: StoredHost): Promise<void> {
  const backup = { to: 'vault', schedule: '0 0 29 2 *', skip: [`${HOME}/logs`] };
  const web = { image: 'busybox', volumes: [`${HOME}/logs:/logs`], deploy: { replicas: 0 } };
  await deployFile(a, 'skipping', { 'x-skein': { backup }, services: { web } });
  await expectStored(a, 'a skipped path');
}

/** A written single file with a backup, whose service has listened although its file has no port. `a` must be the only node. */
export async function addBackedUpFile(a: StoredHost): Promise<void> {
  const backup = { to: 'vault', schedule: '0 0 29 2 *' };
  const web = {
    image: 'busybox',
    command: ['httpd', '-f'],
    stop_grace_period: '1s',
    volumes: ['./users.json:/users.json'],
  };
  writeProject('users', {
    'compose.yaml': JSON.stringify({ 'x-skein': { backup }, services: { web } }),
    'users.json': '{"users": []}\n',
  });
  await a.deploySent('users');
  await a.sh(`skein exec users_web -- sh -c 'echo ana >/users.json'; skein backup create users`);
  await expectStored(a, "a file's volume", 'shared files', 'a task that has listened');
}

/** What the removal of a service stores about its volume and its directory. `a` must be the only node. */
export async function addRemovedStack(a: StoredHost): Promise<void> {
  const volumes = ['data:/data', `${HOME}/given:/given`];
  const web = { image: 'busybox', command: ['sleep', '9999'], stop_grace_period: '1s', volumes };
  for (const data of [{}, { external: true, name: 'given_data' }])
    await deployFile(a, 'given', { services: { web }, volumes: { data } });
  await a.sh('skein stack rm given');
  await expectStored(
    a,
    'an external volume',
    'an external declaration',
    "a removed service's directory",
  );
}

/** The service is stopped, because a fixture has no containers: a running one would lose another log. */
export async function addLostLog(a: StoredHost): Promise<void> {
  writeProject('sqlite', { 'compose.yaml': SQLITE_STACK });
  const database = new DatabaseSync(join(HOME, 'sqlite/app.db'));
  database.exec('PRAGMA journal_mode = WAL; CREATE TABLE notes (text)');
  database.close();
  await a.deploySent('sqlite');
  const container = await a.engine.docker('ps', '-q', '--filter=name=sqlite_db');
  await a.engine.docker('rm', '--force', container);
  await a.until('skein problems --format json | grep data-lost | grep sqlite_db');
  await a.sh('skein service stop sqlite_db; ls a/state/worker/files/*/file.lost');
}

/** The service is stopped, because a fixture does not have the engine's images. `a` must be the only node. */
export async function addImageVolume(a: StoredHost): Promise<void> {
  await a.engine.docker('create', '--name=declares', 'busybox', 'true');
  await a.engine.docker('commit', '--change=VOLUME /declared', 'declares', 'declares:1');
  await a.engine.docker('rm', 'declares');
  writeProject('declared', { 'compose.yaml': DECLARED_STACK });
  await a.sh('skein stack deploy --resolve-image never -c declared/compose.yaml declared');
  await expectStored(a, "an image's written volume");
  await a.sh('skein service stop declared_db');
}

/** Gives `c` a directory with only sent files, and two anonymous volumes beside named ones. Resolves with the name of the one to adopt. */
export async function addDataToLose(a: StoredHost): Promise<string> {
  writeProject('lost', { 'compose.yaml': LOST_STACK, 'conf/site': 'unchanged\n' });
  await a.until(`skein node ls | grep ' c .*ready'`);
  await a.sh('skein node update --availability pause a');
  await a.deploySent('lost');
  await a.sh('skein node update --availability active a');
  const stored = await untilStored(a, 'five volumes on c', ({ resources }) => {
    const records = volumeRecords.among(resources).filter(({ home }) => home?.hostname === 'c');
    return records.length === 5 && records.some(({ hasOnlySentFiles }) => hasOnlySentFiles);
  });
  const records = volumeRecords
    .among(stored.resources)
    .filter(({ name }) => name !== 'lost_second');
  return records.find(({ users }) => users[0]?.service === 'lost_adopted')?.name ?? assert.fail();
}

/** Once `c` is removed and its named volumes are reset, its services start on `a`. One of them then adopts a volume that was created there by hand. */
export async function recoverLostData(a: StoredHost, volume: string): Promise<void> {
  for (const name of ['lost_first', 'lost_second'])
    await a.until(`skein volume reset --yes ${name}`);
  for (const service of ['lost_web', 'lost_left', 'lost_adopted'])
    await a.until(`skein exec ${service} -- true`);
  await a.engine.docker('volume', 'create', volume);
  await a.sh(`touch a/data/volumes/${volume}/skein-written`);
  await a.until(`skein volume adopt --yes ${volume} a`);
  await a.until(`test -e a/data/volumes/${volume}/_data/row`);
  await expectStored(
    a,
    'a refilled volume',
    'an anonymous volume that was left',
    'an interim task',
  );
  await a.sh('skein service stop lost_web lost_left');
}

/** An anonymous volume that is restored before its service exists. */
export async function addEarlyRestore(a: StoredHost): Promise<void> {
  writeProject('early', { 'compose.yaml': EARLY_STACK });
  await a.sh('skein stack deploy --resolve-image never -c early/compose.yaml early');
  const { name } = await until('the volume of early_db has a record', WAIT_MS, async () =>
    Object.values(await a.volumes()).find((record) => record?.stack === 'early'),
  );
  await a.sh('skein backup create --target vault early; skein stack rm early');
  await a.until(`skein volume rm --yes ${name}`);
  await a.until(`test ! -e a/data/volumes/${name}`);
  await a.sh('skein backup restore --yes --target vault --to a early');
  await expectStored(a, 'an anonymous volume without a service', 'a wait for after_restore');
}

const createWriter = (service: string, ...volumes: readonly string[]): string =>
  `skein service create -q --name ${service} --resolve-image never --stop-grace-period 1s \\
    ${volumes.map((name) => `--mount type=volume,src=${name},dst=/${name}`).join(' ')} \\
    busybox sh -c 'for name in ${volumes.join(' ')}; do echo written >/$name/row; done; exec sleep 9999'`;

/** A volume whose driver options no mount names. `a` must be the only node. */
export async function addHandMadeVolume(a: StoredHost): Promise<void> {
  await a.engine.docker('volume', 'create', '--opt=type=tmpfs', '--opt=device=tmpfs', 'handmade');
  await a.sh(createWriter('handmade', 'handmade'));
  await expectStored(a, "a hand-made volume's node");
  await a.sh('skein service stop handmade');
}

/** Gives `b` a volume that no service mounts, and two that have a standby copy on `a`. */
export async function addDataToStrand(a: StoredHost): Promise<void> {
  await a.sh(`
    for name in intact damaged; do skein volume update --mode follow --copies 1 --copy-every 1h $name; done
    skein node update --availability pause a
    ${createWriter('dropped', 'dropped')}
    ${createWriter('stranded', 'intact', 'damaged')}
    skein node update --availability active a
    skein service rm dropped`);
  for (const name of ['intact', 'damaged'])
    await a.until(`skein volume inspect ${name} --format json | grep '"copiedAt": *"'`);
}

/** Once `b` is down, one of its volumes is removed, and a failover sets a changed copy aside. */
export async function handleStrandedData(a: StoredHost): Promise<void> {
  await a.until(`skein node ls | grep ' b .*down'`);
  await a.sh(`
    skein volume rm --yes dropped
    rm a/data/volumes/damaged.skein-*/_data/row
    skein volume failover --yes damaged 2>&1 | grep 'is set aside'`);
  await expectStored(a, "a removed volume's data", "a set-aside copy's position");
}
