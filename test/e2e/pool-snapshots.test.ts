/**
 * Postgres under pgbench in a pool, with a standby in a second pool: copies, a backup and its restore, a move and
 * failovers. Each step continues from the one before. SKEIN_TEST_PGBENCH_SCALE sets the size of the tables.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import * as v from 'valibot';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { flipOnDisk, VICTIM } from '../../src/workers/volumes/testing/damage.ts';
import { whyNoDisk } from '../../src/workers/volumes/testing/fake-engine.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { Lab } from '../support/lab.ts';
import { run } from '../support/run.ts';
import { BusyDatabase, loadPostgres, writeDatabaseFile } from '../support/shop/busy-database.ts';
import { whyNoShop } from '../support/shop/shop.ts';
import { until } from '../support/until.ts';
import { hostDate } from '../../src/shared/model/host-time.ts';

const SCALE = Number(process.env['SKEIN_TEST_PGBENCH_SCALE'] ?? 1);
const VOLUME = 'shop_pgdata';

async function startWorker(lab: Lab, name: string) {
  const { engine, namespace } = await lab.startEngine(name);
  const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
  const daemon = await lab.startWorkerIn(namespace.prefix, name, ...flags);
  const [node] = await Promise.all([lab.swarm.readyNode(name, WAIT_MS), loadPostgres(engine)]);
  const pool = join(lab.folder(name), 'data/skein-pool');
  return { name, nodeId: node.id, address: namespace.address, engine, daemon, pool };
}

type Worker = Awaited<ReturnType<typeof startWorker>>;

async function scenario(t: TestContext, lab: Lab, workers: readonly Worker[]): Promise<void> {
  const skein = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await lab.skein(...args);
    assert.equal(code, 0, `skein ${args.join(' ')}: ${stdout}${stderr}`);
    return stdout;
  };
  const state = async () => {
    const { volumes } = await lab.swarm.client.volumes.ListNamedVolumes({});
    const { record } = volumes.find(({ name }) => name === VOLUME) ?? {};
    const home = workers.find(({ nodeId }) => nodeId === record?.home?.nodeId);
    const other = workers.find((each) => each !== home);
    assert.ok(record !== undefined && home !== undefined && other !== undefined);
    return { record, home, other };
  };
  const dataOn = ({ pool }: Worker, name = VOLUME): string => join(pool, 'volumes', name, '_data');
  /** Resolves with the standby's subvolume, once that has everything up to now. */
  const nextCopy = (): Promise<string> => {
    const sinceMs = Date.now();
    return until('a copy is made', WAIT_MS, async () => {
      const { record, other } = await state();
      const copy = record.standbys.find(
        ({ place, capturedAt }) =>
          place?.nodeId === other.nodeId && hostDate(capturedAt).getTime() > sinceMs,
      );
      return copy && dataOn(other, `${VOLUME}.skein-${copy.directory}`);
    });
  };
  const cutOff = async ({ daemon, engine, nodeId }: Worker): Promise<void> => {
    await daemon.kill();
    await engine.docker('kill', await engine.docker('ps', '-q', `--filter=volume=${VOLUME}`));
    await engine.stop();
    await lab.swarm.nodeIs(nodeId, NodeStatusState.DOWN, WAIT_MS);
  };
  const bringBack = async ({ daemon, engine, name }: Worker): Promise<void> => {
    await engine.restart();
    daemon.start();
    await lab.swarm.readyNode(name, WAIT_MS);
  };
  const step = async (title: string, body: (own: TestContext) => Promise<void>): Promise<void> => {
    let hasPassed = false;
    await t.test(title, (own) => body(own).then(() => void (hasPassed = true)));
    assert.ok(hasPassed, (await lab.skein('volume', 'inspect', VOLUME)).stdout);
  };

  for (const { name } of workers) await lab.addPool(name, `${1024 + SCALE * 80}M`);
  const passphrase = join(lab.folder('files'), 'passphrase');
  writeFileSync(passphrase, 'for this test only\n');
  await skein(
    'backup',
    'target',
    'create',
    'vault',
    lab.folder('vault'),
    `--passphrase-file=${passphrase}`,
  );
  await skein('volume', 'update', VOLUME, '--copies=1', '--copy-every=10s');
  const file = writeDatabaseFile(lab.folder('files'));
  await skein('stack', 'deploy', '--resolve-image=never', '--timeout=5m', '-c', file, 'shop');
  const { engine: clients } = await lab.startEngine('clients');
  await loadPostgres(clients);
  using database = await BusyDatabase.start(
    clients,
    workers.map(({ address }) => address),
    SCALE,
  );

  await step('[VND30] [VND32] copies are snapshots of each other, taken in a pause', async () => {
    const { home } = await state();
    await nextCopy();
    const base = join(await nextCopy(), '../received/base');
    assert.match(
      run('btrfs', 'subvolume', 'show', base),
      /Parent UUID:\s+\w.*\n\s*Received UUID:\s+\w/,
    );
    const events = ['events', '--since=1h', '--until=0s', '--filter=event=pause'];
    assert.notEqual(await home.engine.docker(...events), '');
    assert.equal(await home.engine.docker('volume', 'ls', '--quiet'), VOLUME);
    await database.check();
  });

  await step('[VND38] a backup of a snapshot restores a consistent database', async () => {
    const startMs = Date.now();
    await skein('backup', 'create', VOLUME);
    await database.writes();
    await skein('backup', 'restore', '--yes', VOLUME);
    assert.ok((await database.check(startMs)) > 0, 'later rows are gone');
    run('btrfs', 'subvolume', 'show', dataOn((await state()).home));
    await nextCopy();
  });

  await step('[VND32] a move to the standby loses no row', async (own) => {
    const { other } = await state();
    const startMs = Date.now();
    await skein('volume', 'move', VOLUME, other.name);
    await database.writes();
    const [totalMs, downMs] = [Date.now() - startMs, database.downtimeMs(startMs)];
    own.diagnostic(`moved in ${totalMs} ms, down for ${downMs} ms, load ${loadavg()[0]}`);
    await database.check();
    assert.equal((await state()).home, other);
    assert.match(run('btrfs', 'subvolume', 'show', dataOn(other)), /Parent UUID:\s+\w/);
  });

  await step('[VND34] a failover loses no more than it states', async () => {
    const { home, other } = await state();
    await nextCopy();
    await cutOff(home);
    const stated = await skein('volume', 'failover', VOLUME, '--yes', '--format=json');
    const { dataAt } = v.parse(v.object({ dataAt: v.string() }), JSON.parse(stated));
    await database.check(Date.parse(dataAt));
    assert.equal((await state()).home, other);
    await bringBack(home);
  });

  await step('[VND34] a failover refuses a copy with a flipped byte', async () => {
    const { home, other } = await state();
    writeFileSync(join(dataOn(home), 'victim'), VICTIM.padEnd(8192));
    await nextCopy();
    await nextCopy();
    await cutOff(home);
    flipOnDisk(other.pool);
    const { code, stderr } = await lab.skein('volume', 'failover', VOLUME, '--yes');
    assert.notEqual(code, 0);
    assert.match(stderr, /the copy of shop_pgdata on node \w is damaged/);
    assert.doesNotMatch(stderr, /sound copy/);
    await bringBack(home);
    await database.check();
    assert.equal((await state()).home, home);
    await nextCopy();
  });
}

test('a busy database in a pool', { skip: whyNoShop() ?? whyNoDisk('btrfs') }, async (t) => {
  using lab = new Lab();
  await lab.startManager();
  const workers = await Promise.all(['a', 'b'].map((name) => startWorker(lab, name)));
  await scenario(t, lab, workers).catch((error: unknown) => {
    for (const { daemon } of workers) t.diagnostic(daemon.tail());
    throw error;
  });
});
