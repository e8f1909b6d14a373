/**
 * The ordinary application takes uploads during backups and restores, while the client, the leader or a node
 * is killed at each step. Afterwards every row must have its file. The stack lasts for one step.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  VolumeOperationStep,
  type VolumeRecord,
} from '../../../src/shared/wire/gen/volume_records.ts';
import { imagesDirectory } from '../../support/images.ts';
import { copyApp } from '../../support/ordinary-app/app.ts';
import { Visitors } from '../../support/ordinary-app/visitors.ts';
import { run } from '../../support/run.ts';
import { until } from '../../support/until.ts';
import { FAULTS } from './faults.ts';
import type { Host } from './lab/host.ts';
import type { Operation, Scene } from './step.ts';

const WAIT_MS = 300_000;
const POWER_CUT_MS = 8000;
const UPLOAD_PAUSE_MS = 100;

export const RESTORE_VICTIMS = ['client', 'leader', 'node'] as const;
/** Whether the database and the uploads share a node. */
export const RESTORE_LAYOUTS = ['together', 'apart'] as const;

/** The steps of a restore, each with the service whose node is the one to be killed. */
const ROUNDS = [
  ['COPYING', 'api'],
  ['STOPPING', 'db'],
  ['SWAPPING', 'api'],
] as const;

/**
 * After a power cut, ext4 can leave zeros in place of a file's last unsynced bytes, and Redis refuses to load such a
 * log. This log has only text, so shortening it by its number of zeros repairs that damage and no other.
 */
const TRIM_REDIS_LOG = String.raw`
services:
  redis:
    entrypoint:
      - sh
      - -ec
      - |
        for log in $$(find /data -name '*.incr.aof'); do truncate -s $$(tr -d '\000' <$$log | wc -c) $$log; done
        exec docker-entrypoint.sh "$$@"
      - sh
`;

type App = Scene & {
  readonly stack: string;
  readonly victim: (typeof RESTORE_VICTIMS)[number];
  readonly layout: (typeof RESTORE_LAYOUTS)[number];
};

const volumesOf = ({ stack }: App): string[] =>
  ['pgdata', 'uploads', 'queue'].map((name) => `${stack}_${name}`);

const hostOf = ({ cluster, stack }: App, service: string): Promise<Host> =>
  cluster.hostOf(`${stack}_${service}`);

async function recordsOf(app: App): Promise<VolumeRecord[]> {
  const { volumes } = await app.host.ask((client, options) =>
    client.volumes.ListNamedVolumes({}, options),
  );
  return volumes
    .filter(({ name }) => volumesOf(app).includes(name))
    .toSorted((a, b) => a.name.localeCompare(b.name))
    .flatMap(({ record }) => record ?? []);
}

async function deploy(app: App): Promise<void> {
  const { step, cluster, host, stack, layout } = app;
  const directory = join(cluster.options.work, stack);
  await mkdir(directory);
  await copyApp({
    sh: async (script, ...args) => run('env', '-C', directory, 'sh', '-ec', script, 'sh', ...args),
    write: async (path, content) => {
      await mkdir(dirname(join(directory, path)), { recursive: true });
      await writeFile(join(directory, path), content);
    },
  });
  const load = `for image in node redis; do docker load -i ${imagesDirectory()}/$image.tar; done`;
  await Promise.all(cluster.hosts.map((each) => each.shell(load)));
  step.afterwards(async () => {
    await step.command(host, 'stack', 'rm', stack);
    await step.command(host, 'volume', 'rm', '--yes', ...volumesOf(app));
  });
  const override = join(directory, 'app/compose.override.yaml');
  await writeFile(override, TRIM_REDIS_LOG);
  const files = ['-c', join(directory, 'app/compose.yaml'), '-c', override];
  await step.command(host, 'stack', 'deploy', '--resolve-image=never', ...files, stack);
  const api = await hostOf(app, 'api');
  const allowed = layout === 'apart' ? cluster.others(api) : ([api] as const);
  if (!allowed.includes(await hostOf(app, 'db')))
    await step.command(host, 'volume', 'move', `${stack}_pgdata`, allowed[0].name);
}

/** Runs a command, and kills the victim at the moment. Returns the exit code, which a killed client lacks. */
async function interrupt(
  { step, cluster, victim }: App,
  args: readonly string[],
  node: Host,
  moment: () => Promise<unknown>,
): Promise<number | null> {
  // Neither Docker's layers nor a new database of the stand-in for Postgres are synced.
  await Promise.all(cluster.hosts.map((each) => each.shell('sync -f /var/lib/docker')));
  const hit = victim === 'leader' ? await cluster.leader() : node;
  const [host] = cluster.others(hit);
  const pidFile = join(cluster.options.work, 'client.pid');
  const script = `echo $$ >'${pidFile}'; exec "$@" 2>&1`;
  cluster.log(`${host.name}: skein ${args.join(' ')}`);
  const client = host.spawn('sh', '-c', script, 'sh', host.binary, ...args);
  const ended = Promise.all([text(client.stdout), once(client, 'close')]);
  const early = await Promise.race([moment().then(() => undefined), ended]);
  assert.equal(early?.[0], undefined, 'the command has ended before the fault');
  if (victim === 'client') await host.shell(`kill -KILL $(cat '${pidFile}')`);
  else
    await step.inject(FAULTS[victim === 'node' ? 'power-cut' : 'kill-skein'], hit, () =>
      sleep(POWER_CUT_MS),
    );
  await until('the command ends', WAIT_MS, () => (client.exitCode ?? client.signalCode) !== null);
  const [output] = await ended;
  cluster.log(`exit code ${client.exitCode}\n${output}`);
  assert.ok(await cluster.converges(`after the loss of the ${victim}`), 'the cluster converges');
  return client.exitCode;
}

/** Returns the name of the upload. */
const upload = ({ cluster }: App, visitors: Visitors): Promise<string> =>
  until('the application takes an upload', WAIT_MS, async () => {
    const name = cluster.uniqueName('marker');
    await visitors.upload(name);
    return name;
  });

/** The restores then choose between a complete backup and whatever the interrupted one has left. */
async function backUp(app: App): Promise<void> {
  const args = ['backup', 'create', ...volumesOf(app)];
  await app.step.command(app.host, ...args);
  const node = await hostOf(app, 'db');
  const { Id } = await node.inspect(`${app.stack}_db`);
  const events = `docker events --filter event=pause --filter container=${Id}`;
  await interrupt(app, args, node, () =>
    node.shell(`read -t ${WAIT_MS / 1000} < <(exec ${events} 2>&-); kill $!`),
  );
}

async function restore(
  app: App,
  visitors: Visitors,
  [name, service]: (typeof ROUNDS)[number],
): Promise<readonly string[]> {
  const later = await upload(app, visitors);
  const [before] = await recordsOf(app);
  const hasReached = async (): Promise<boolean> => {
    const records = await recordsOf(app);
    // A short step can pass between two polls.
    if (records[0]?.epoch !== before?.epoch) return true;
    return records.some(
      ({ operation }) => operation && operation.step >= VolumeOperationStep[name],
    );
  };
  const args = ['backup', 'restore', '--yes', ...volumesOf(app)];
  const code = await interrupt(app, args, await hostOf(app, service), () =>
    until(`step ${name}`, WAIT_MS, hasReached),
  );
  await upload(app, visitors);
  const rows = [...(await visitors.processed()).keys()];
  const api = await hostOf(app, 'api');
  const listing = await api.shell(
    `cd $(docker volume inspect -f {{.Mountpoint}} ${app.stack}_uploads); find -size +0`,
  );
  const files = new Set(listing.split('\n'));
  const hasFile = (row: string): boolean => files.has(`./${row}`);
  assert.deepEqual(
    rows.filter((row) => !hasFile(row)),
    [],
    `rows without files after ${name}`,
  );
  const isRestored = !rows.includes(later);
  assert.equal(hasFile(later), !isRestored, 'both volumes are restored, or neither');
  const mayFail = app.victim === 'node' && name !== 'SWAPPING' && code !== 0;
  assert.ok(isRestored || mayFail, `the restore survives the fault in ${name}`);
  app.step.measure(
    `killed in ${name}: ${isRestored ? 'restored' : 'unchanged'}, and all ${rows.length} rows have their files`,
  );
  return rows;
}

async function backUpAndRestore(app: App): Promise<void> {
  await deploy(app);
  const addresses = app.cluster.hosts.map(({ address }) => address);
  await using visitors = new Visitors(addresses, { pauseMs: UPLOAD_PAUSE_MS, maxUploads: 20_000 });
  const earlier = await upload(app, visitors);
  await backUp(app);
  for (const round of ROUNDS) {
    const rows = await restore(app, visitors, round);
    assert.ok(rows.includes(earlier), 'the upload from before the backups is there');
  }
}

/** These cause their own faults. */
export const APP_RESTORES: Readonly<Record<string, Operation>> = Object.fromEntries(
  RESTORE_VICTIMS.flatMap((victim) =>
    RESTORE_LAYOUTS.map((layout): [string, Operation] => [
      `app-restore-${victim}-${layout}`,
      {
        changes: ['app'],
        weight: 0,
        faults: [],
        run: (scene) =>
          backUpAndRestore({ ...scene, victim, layout, stack: scene.cluster.uniqueName('app') }),
      },
    ]),
  ),
);
