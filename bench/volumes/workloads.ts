/** What is in the volume: a Postgres with scattered writes, or small files. Each can check its data. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import * as fs from 'node:fs';
import { basename, join } from 'node:path';
import { TEST_CACHE } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { imagesDirectory } from '../../test/support/images.ts';
import { tryRun } from '../../test/support/run.ts';
import { BusyDatabase } from '../../test/support/shop/busy-database.ts';
import { until } from '../../test/support/until.ts';
import type { Data } from './plan.ts';
import { LONG_MS, type Run, type Site } from './site.ts';

export const POSTGRES = 'postgres:15-alpine';
export const PGDATA = '/var/lib/postgresql/data';
/** The service waits for this file, because the volume is filled after it has started. */
const READY = 'ready';

export type Workload = {
  /** The Compose service definition, without its volumes. */
  readonly service: object;
  readonly mountPoint: string;
  /** Fills the volume, and resolves when it is being written to. */
  start(path: string): Promise<void>;
  /** Resolves once the service has written more data. */
  writes(path: string): Promise<void>;
  /** Asserts that the data is right, and has every write up to that time. */
  check(path: string, keptUntilMs: number): Promise<void>;
  lastWriteBefore(path: string, atMs: number): Promise<number>;
  /**
   * The longest time without a successful write, if the workload has a client that can measure it.
   */
  outageMs?(sinceMs: number): number;
};

async function shell(script: string, ...args: readonly string[]): Promise<void> {
  const { code, stderr } = await tryRun('bash', '-euo', 'pipefail', '-c', script, 'bash', ...args);
  assert.equal(code, 0, stderr);
}

/** With rows of 1,000 characters a unit of pgbench's scale is 114 MiB, which is quick to generate. */
const WIDE_SCALE_MIB = 114;
const GENERATE = `initdb --no-sync --locale=C --auth=trust --username=shop
  echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
  pg_ctl --wait -o '-c fsync=off -c wal_level=minimal -c max_wal_senders=0 -c max_wal_size=64MB' start
  export PGUSER=shop; createdb shop; pgbench -i -I dt
  psql -c "alter table pgbench_accounts alter filler type char($2)"
  psql -c 'create table ledger (id uuid, at timestamptz default clock_timestamp())'
  pgbench -qi -I gvp -s "$1"; pg_ctl --wait --timeout=600 stop`;

/**
 * Returns the path of a cached archive of a database of that size, generating it once. It takes
 * about a hundredth of the size.
 */
async function archiveOf({ hosts }: Site, mib: number, { note }: Run): Promise<string> {
  const key = createHash('sha256').update(GENERATE).digest('hex').slice(0, 8);
  const name = `bench-postgres-${mib}-${key}-${basename(imagesDirectory())}.tar.zst`;
  const archive = join(TEST_CACHE, name);
  if (fs.existsSync(archive)) return archive;
  note(`generating ${archive}`);
  const directory = join(hosts.directory, 'generated');
  await shell('install -d -o 70 -g 70 -m 700 "$1"', directory);
  const shape = mib < WIDE_SCALE_MIB ? [1, 84] : [Math.round(mib / WIDE_SCALE_MIB), 1000];
  const flags = ['--rm', '--network=none', '--user=postgres', `--volume=${directory}:${PGDATA}`];
  const command = ['sh', '-ec', GENERATE, 'sh', ...shape.map(String)];
  await hosts.manager.engine.docker('run', ...flags, POSTGRES, ...command);
  const pack = 'tar -cC "$1" . | zstd -q -1 -o "$2.$$"; mv "$2.$$" "$2"; rm -r "$1"';
  await shell(pack, directory, archive);
  return archive;
}

function postgres(site: Site, mib: number, run: Run): Workload {
  let started: BusyDatabase | undefined;
  const database = (): BusyDatabase => started ?? assert.fail('the database has not started');
  // Frequent checkpoints bring the scattered writes into the table's files between two copies.
  const script = `until [ -e $$PGDATA/${READY} ]; do sleep 0.2; done; exec postgres -c checkpoint_timeout=30s`;
  return {
    mountPoint: PGDATA,
    service: {
      image: POSTGRES,
      user: 'postgres',
      command: ['sh', '-c', script],
      network_mode: 'bridge',
      ports: ['5432:5432'],
      stop_grace_period: '2m',
    },
    start: async (path) => {
      const unpack = `zstd -dc "$1" | tar --numeric-owner -xC "$2"; sync -f "$2"; touch "$2/${READY}"`;
      await shell(unpack, await archiveOf(site, mib, run), path);
      const { engine, namespace } = site.hosts.manager;
      started = await BusyDatabase.start(engine, [namespace.address]);
      run.undo.add('stop the clients', () => database()[Symbol.dispose]());
    },
    writes: () => database().writes(),
    check: async (_path, keptUntilMs) => void (await database().check(keptUntilMs)),
    lastWriteBefore: async (_path, atMs) => {
      const before = `at < to_timestamp(${atMs / 1000})`;
      const sql = `select extract(epoch from max(at)) * 1000 from ledger where ${before}`;
      return Number(await database().query(sql));
    },
    outageMs: (sinceMs) => database().downtimeMs(sinceMs),
  };
}

const FILES_PER_DIRECTORY = 1000;
const pathOfFile = (root: string, index: number): string =>
  join(root, String(Math.floor(index / FILES_PER_DIRECTORY)), String(index));
const contentOf = (index: number): Buffer =>
  createHash('shake256', { outputLength: 1024 }).update(String(index)).digest();

/** The times of the files that the service has added, which are numbered without a gap. */
function addedTimes(root: string): number[] {
  const { length } = fs.readdirSync(join(root, 'new'));
  return Array.from({ length }, (_, index) => fs.statSync(join(root, 'new', `${index}`)).mtimeMs);
}

function files(count: number): Workload {
  const script = `trap exit TERM; cd /data; until [ -e ${READY} ]; do sleep 0.2; done
    n=$$(ls new | wc -l); while :; do echo $$n >new/$$n; n=$$((n + 1)); sleep 0.5 & wait; done`;
  /** The modification times of the added files, as last read on the volume's node. */
  let seen: readonly number[] = [];
  const writes = async (path: string): Promise<void> => {
    const sinceMs = Date.now();
    await until('a file is added', LONG_MS, () => (addedTimes(path).at(-1) ?? 0) > sinceMs);
    seen = addedTimes(path);
  };
  return {
    mountPoint: '/data',
    service: { image: 'busybox:latest', command: ['sh', '-c', script], network_mode: 'bridge' },
    start: async (path) => {
      for (let index = 0; index < count; index += 1) {
        if (index % FILES_PER_DIRECTORY === 0) fs.mkdirSync(join(pathOfFile(path, index), '..'));
        fs.writeFileSync(pathOfFile(path, index), contentOf(index));
      }
      await shell(`mkdir "$1/new"; sync -f "$1"; touch "$1/${READY}"`, path);
      await writes(path);
    },
    writes,
    check: async (path, keptUntilMs) => {
      // Skip the newest file, which may have been created but not yet written when the copy was
      // captured.
      const kept = seen.filter((atMs) => atMs <= keptUntilMs).slice(0, -1);
      assert.deepEqual(addedTimes(path).slice(0, kept.length), kept, 'the added files are there');
      for (let index = 0; index < count; index += 1) {
        const file = pathOfFile(path, index);
        assert.ok(fs.readFileSync(file).equals(contentOf(index)), `${file} has its content`);
      }
      await writes(path);
    },
    lastWriteBefore: async (path, atMs) =>
      addedTimes(path).findLast((each) => each < atMs) ?? assert.fail('no file was added'),
  };
}

export const workloadOf = (site: Site, { kind, amount }: Data, run: Run): Workload =>
  kind === 'postgres' ? postgres(site, amount, run) : files(amount);

/**
 * The data's size on disk in MiB. About 200 small files take one MiB, with a block and an inode
 * each.
 */
export const mibOf = ({ kind, amount }: Data): number =>
  kind === 'postgres' ? amount : Math.ceil(amount / 200);
