/**
 * Postgres under pgbench moves between two Skein workers and a Docker Engine, while nodes are killed. Each test
 * continues from the one before. SKEIN_TEST_PGBENCH_SCALE sets the size of the tables (bench/measurements.md).
 */
import assert from 'node:assert/strict';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as v from 'valibot';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import {
  type SetAsideData,
  SetAsideDataReason,
  type VolumeRecord,
} from '../../src/shared/wire/gen/volume_records.ts';
import { engineClient } from '../../src/shared/host/docker/client.ts';
import type { Daemon } from '../support/daemon.ts';
import type { DockerEngine } from '../support/dockerd.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { Lab } from '../support/lab.ts';
import { run } from '../support/run.ts';
import { BusyDatabase, loadPostgres, writeDatabaseFile } from '../support/shop/busy-database.ts';
import { whyNoShop } from '../support/shop/shop.ts';
import { importSkeinImage } from '../support/skein-image.ts';
import { until } from '../support/until.ts';
import { hostDate } from '../../src/shared/model/host-time.ts';

const SCALE = Number(process.env['SKEIN_TEST_PGBENCH_SCALE'] ?? 1);
const VOLUME = 'shop_pgdata';

type Host = {
  readonly name: string;
  readonly nodeId: string;
  readonly address: string;
  readonly engine: DockerEngine;
};
type Worker = Host & { readonly daemon: Daemon };

let lab: Lab;
let workers: readonly Worker[] = [];
let docker: Host;
let database: BusyDatabase;
const watching = new AbortController();
const twoWriters = new Set<string>();

async function skein(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.skein(...args);
  assert.equal(code, 0, `skein ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

/**
 * The workers' rsync. While the file `hold` exists, it waits before the last step of a final pass or of a
 * capture's pause, when the changed files have been copied and the deletions have not.
 */
function writeRsync(): void {
  const directory = lab.folder('bin');
  const script = `#!/bin/sh
    case " $* " in *' --ignore-'*) ;; *' --delete '*)
      while [ -e ${directory}/hold ]; do touch ${directory}/held; sleep 0.1; done
    esac
    exec ${run('which', 'rsync').trim()} "$@"\n`;
  writeFileSync(join(directory, 'rsync'), script, { mode: 0o755 });
}

/** Runs `during` while a pass that `begin` has caused is held. */
async function holdingPass(
  begin: () => Promise<unknown>,
  during: () => Promise<void>,
): Promise<void> {
  const [hold, held] = [join(lab.folder('bin'), 'hold'), join(lab.folder('bin'), 'held')];
  rmSync(held, { force: true });
  writeFileSync(hold, '');
  try {
    await begin();
    await until('a pass is held', WAIT_MS, () => existsSync(held));
    await during();
  } finally {
    rmSync(hold);
  }
}

async function startWorker(name: string): Promise<Worker> {
  const { engine, namespace } = await lab.startEngine(name);
  const prefix = ['env', `PATH=${lab.folder('bin')}:${process.env['PATH']}`, ...namespace.prefix];
  const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
  const daemon = await lab.startWorkerIn(prefix, name, ...flags);
  const [node] = await Promise.all([lab.swarm.readyNode(name, WAIT_MS), loadPostgres(engine)]);
  return { name, nodeId: node.id, address: namespace.address, engine, daemon };
}

/** It runs the clients, and joins the cluster in its own test. */
async function startDocker(): Promise<Host> {
  const { engine, namespace } = await lab.startEngine('docker');
  await loadPostgres(engine);
  return { name: 'docker', nodeId: '', address: namespace.address, engine };
}

async function volume() {
  const { volumes } = await lab.swarm.client.volumes.ListNamedVolumes({});
  const { id, record, size } =
    volumes.find(({ name }) => name === VOLUME) ?? assert.fail('no volume');
  return { id, size, record: record ?? assert.fail('no record') };
}

const recordThat = (
  what: string,
  holds: (record: VolumeRecord) => boolean,
): Promise<VolumeRecord> =>
  until(what, WAIT_MS, async () => {
    const { record } = await volume();
    return holds(record) && record;
  });

/** The worker that has the volume, and the other one. */
async function ends(): Promise<{ home: Worker; other: Worker }> {
  const { record } = await volume();
  const home = workers.find(({ nodeId }) => nodeId === record.home?.nodeId);
  const other = workers.find((each) => each !== home);
  assert.ok(home !== undefined && other !== undefined, 'the volume is on a worker');
  return { home, other };
}

/** The containers that mount the volume, as `HOST ID STATE`. An engine that is stopped has none. */
async function containersOn({ name, engine }: Host): Promise<string[]> {
  const client = engineClient({ socketPath: engine.socketPath });
  const listed = await client.listContainers({ filters: { volume: [VOLUME] } }).catch(() => []);
  return listed.map(({ Id, State }) => `${name} ${Id} ${State}`);
}

const containers = async (): Promise<string[]> =>
  (await Promise.all([...workers, docker].map(containersOn))).flat();

/** A volume with standby copies pauses its container briefly for each copy. */
const unpausedContainers = (): Promise<string[]> =>
  until('no container is paused', WAIT_MS, async () => {
    const found = await containers();
    return !found.some((line) => line.endsWith('paused')) && found;
  });

/** Two containers that are in two lists in a row did run at the same time. */
async function watchWriters(): Promise<void> {
  for (let last: readonly string[] = []; !watching.signal.aborted; await sleep(250)) {
    const now = await containers();
    const both = now.filter((each) => last.includes(each));
    if (both.length > 1) twoWriters.add(both.join(', '));
    last = now;
  }
}

/** Resolves with the number of lost rows, once Postgres runs where the record says, and only there. */
async function settled(keptUntilMs?: number): Promise<number> {
  const record = await recordThat('no operation is in progress', ({ operation }) => !operation);
  const lost = await database.check(keptUntilMs);
  const home = [...workers, docker].find(({ nodeId }) => nodeId === record.home?.nodeId);
  assert.match((await unpausedContainers()).join('\n'), new RegExp(`^${home?.name} \\w+ running$`));
  assert.deepEqual([...twoWriters], []);
  return lost;
}

const beginMove = async ({ nodeId }: Host): Promise<unknown> =>
  lab.swarm.client.volumes.Move({ id: (await volume()).id, nodeId });

/** The leader may not have noticed that the node was away, so its state alone says nothing. */
async function restart({ daemon, name }: Worker): Promise<void> {
  daemon.start();
  assert.ok(await daemon.description('node is ready', WAIT_MS), daemon.tail());
  await lab.swarm.readyNode(name, WAIT_MS);
}

async function explain(t: TestContext): Promise<void> {
  for (const args of [
    ['volume', 'inspect', VOLUME],
    ['service', 'ps', '--no-trunc', 'shop_db'],
  ]) {
    t.diagnostic((await lab.skein(...args)).stdout);
  }
  t.diagnostic(await database.describeClients());
  for (const { daemon } of workers) t.diagnostic(daemon.tail());
}

const isOld = ({ reason, pending }: SetAsideData): boolean =>
  reason === SetAsideDataReason.FAILOVER && !pending;

let hasFailed = false;

/** A test that is skipped after an earlier one has failed, and shows the cluster's state if it fails. */
function step(title: string, body: (t: TestContext) => Promise<void>): void {
  void test(title, async (t) => {
    if (hasFailed) return t.skip('an earlier test has failed');
    try {
      await body(t);
    } catch (error) {
      hasFailed = true;
      t.diagnostic(String(error));
      await explain(t);
      throw error;
    }
  });
}

describe('a busy database and its volume', { skip: whyNoShop() ?? false }, () => {
  let watched: Promise<void> | undefined;

  before(async () => {
    lab = new Lab();
    writeRsync();
    await lab.startManager();
    [docker, ...workers] = await Promise.all([startDocker(), startWorker('a'), startWorker('b')]);
    const file = writeDatabaseFile(lab.folder('files'));
    await skein('stack', 'deploy', '--resolve-image=never', '--timeout=5m', '-c', file, 'shop');
    const addresses = workers.map(({ address }) => address);
    database = await BusyDatabase.start(docker.engine, addresses, SCALE);
    watched = watchWriters();
  });

  after(async () => {
    watching.abort();
    await watched;
    database?.[Symbol.dispose]();
    lab[Symbol.dispose]();
  });

  step('a drain loses no acknowledged row', async (t) => {
    const { home, other } = await ends();
    const tables = await database.query("select pg_size_pretty(pg_database_size('shop'))");
    const startMs = Date.now();
    await skein('node', 'drain', home.name);
    await database.writes();
    const [totalMs, downMs] = [Date.now() - startMs, database.downtimeMs(startMs)];
    t.diagnostic(`${tables}: moved in ${totalMs} ms, down for ${downMs} ms, load ${loadavg()[0]}`);
    await settled();
    assert.equal((await ends()).home, other);
    await skein('node', 'update', '--availability=active', home.name);
    const { setAside } = await recordThat('the old data is set aside', (record) =>
      record.setAside.some(({ pending }) => !pending),
    );
    const names = await home.engine.docker('volume', 'ls', '--quiet');
    assert.equal(names, `${VOLUME}.skein-${setAside[0]?.directory}`);
  });

  step('[VMOV49] [VMOV13] a move checks bind mounts first, and a revert undoes it', async () => {
    const file = join(lab.folder('files'), 'notes.conf');
    writeFileSync(file, '');
    const { home } = await ends();
    const [, id = ''] = (await containers())[0]?.split(' ') ?? [];
    const image = await home.engine.docker('inspect', '--format={{.Config.Image}}', id);
    const create = 'service create -q --name=notes --resolve-image=never --update-monitor=1s';
    const mounts = ['source=notes,target=/notes', `type=bind,source=${file},target=/conf,readonly`];
    const flags = [
      '--stop-signal=SIGKILL',
      '--restart-delay=0s',
      ...mounts.map((each) => `--mount=${each}`),
    ];
    await skein(...create.split(' '), ...flags, image, 'sleep', '9999');
    const inside = (script: string) => skein('exec', 'notes', '--', 'sh', '-c', script);
    const container = await inside('echo before >/notes/text; hostname');

    rmSync(file);
    const refused = await lab.skein('volume', 'move', 'notes');
    assert.match(refused.stderr, /cannot run the task: .*bind source path does not exist/);
    assert.equal(await inside('hostname'), container);

    writeFileSync(file, '');
    await skein('volume', 'move', 'notes');
    await inside('echo after >/notes/text');
    await until('the source is set aside', WAIT_MS, async () =>
      / set-aside +moved$/m.test(await skein('volume', 'ls', '--all', '--filter=name=notes')),
    );
    await skein('volume', 'revert', '--yes', 'notes');
    assert.equal(await inside('cat /notes/text'), 'before\n');
    await skein('service', 'rm', 'notes');
  });

  for (const killed of ['source', 'target'] as const) {
    step(`a move loses no row if the ${killed} is killed in the final pass`, async () => {
      const { home, other } = await ends();
      const worker = killed === 'source' ? home : other;
      await holdingPass(
        () => beginMove(other),
        async () => {
          assert.deepEqual(await containers(), []);
          await worker.daemon.kill();
        },
      );
      if (killed === 'target') {
        await settled();
        assert.equal((await ends()).home, home);
      }
      await restart(worker);
      await settled();
    });
  }

  step('a move completes if the leader is killed in the final pass', async () => {
    const { other } = await ends();
    await holdingPass(
      () => beginMove(other),
      () => lab.endManager('SIGKILL'),
    );
    await lab.startManager();
    await settled();
    assert.equal((await ends()).home, other);
  });

  step('the volume moves to a Docker Engine with a companion, and back', async () => {
    const { home } = await ends();
    const { engine } = docker;
    const { worker: token } = (await lab.swarm.cluster()).rootCa.joinTokens;
    await engine.docker('swarm', 'join', `--token=${token}`, lab.address);
    docker = { ...docker, nodeId: await engine.docker('info', '-f', '{{.Swarm.NodeID}}') };
    await importSkeinImage(engine, 'local/skein:1');
    const equip = ['--image=local/skein:1', `--engine-socket=${engine.socketPath}`];
    await skein('node', 'equip', docker.nodeId, ...equip);
    for (const { nodeId } of [docker, home]) {
      await skein('volume', 'move', VOLUME, nodeId);
      await settled();
      assert.equal((await volume()).record.home?.nodeId, nodeId);
      await until('its size is known', WAIT_MS, async () => (await volume()).size);
    }
    await skein('node', 'update', '--availability=drain', docker.nodeId);
  });

  step('[VND8] a worker that is killed in a pause leaves nothing paused', async () => {
    const { home } = await ends();
    const running = await containers();
    await holdingPass(
      () => skein('volume', 'update', VOLUME, '--copies=1', '--copy-every=10s', '--max-pause=5m'),
      async () => {
        assert.match((await containers()).join(), /paused$/);
        await home.daemon.kill();
        await until(
          'the guard unpauses',
          WAIT_MS,
          async () => (await containers())[0] === running[0],
        );
      },
    );
    await restart(home);
    await recordThat('a copy is made', ({ standbys }) => standbys.some((each) => each.capturedAt));
    await settled();
    assert.deepEqual(await unpausedContainers(), running);
  });

  step('[LEASE16] a worker that is stopped makes a last copy', async () => {
    const { home } = await ends();
    await skein('volume', 'update', VOLUME, '--copy-every=1h');
    const stoppedMs = Date.now();
    // A slow host may not finish it in time.
    const isLate = home.daemon.description('has not finished within', WAIT_MS);
    await home.daemon.stop();
    const { standbys } = (await volume()).record;
    const isCopied = standbys.some(({ capturedAt }) => hostDate(capturedAt).getTime() >= stoppedMs);
    assert.ok(isCopied || (await isLate), home.daemon.tail());
    await restart(home);
    await settled();
  });

  step('a failover loses no more than it states, and the old data is set aside', async (t) => {
    const { home, other } = await ends();
    const [, id = ''] = (await containers())[0]?.split(' ') ?? [];
    await home.daemon.kill();
    await home.engine.docker('kill', id);
    await home.engine.stop();
    await lab.swarm.nodeIs(home.nodeId, NodeStatusState.DOWN, WAIT_MS);
    const stated = await skein('volume', 'failover', VOLUME, '--yes', '--format=json');
    const { dataAt } = v.parse(v.object({ dataAt: v.string() }), JSON.parse(stated));
    t.diagnostic(`${await settled(Date.parse(dataAt))} later rows are lost`);
    assert.equal((await ends()).home, other);

    await home.engine.restart();
    await restart(home);
    const { setAside } = await recordThat('the old data is set aside', (record) =>
      record.setAside.some(isOld),
    );
    const volumes = join(lab.folder(home.name), 'data/volumes');
    const aside = `${VOLUME}.skein-${setAside.find(isOld)?.directory}`;
    assert.ok(existsSync(join(volumes, aside, '_data/18/docker/PG_VERSION')));
    assert.ok(!existsSync(join(volumes, VOLUME)));
    await settled();
  });
});
