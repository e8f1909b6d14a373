/**
 * Compares pgbench on a volume in the node's btrfs pool with one in Docker's directory on ext4:
 * when new, and after many snapshots.
 */
import assert from 'node:assert/strict';
import { statfsSync } from 'node:fs';
import { join } from 'node:path';
import { deleteSubvolumes, snapshot } from '../../src/shared/host/pool/btrfs.ts';
import { poolPathOf } from '../../src/shared/model/data/pool.ts';
import { WAIT_MS } from '../../test/support/hosts.ts';
import { run as runCommand } from '../../test/support/run.ts';
import { DISTINCT_SUMS } from '../../test/support/shop/busy-database.ts';
import { until } from '../../test/support/until.ts';
import { CannotRun } from '../kit/cannot-run.ts';
import { ratios } from '../kit/stats.ts';
import type { Figure } from './figures.ts';
import type { Side } from './plan.ts';
import { type Run, Site, STACK } from './site.ts';
import { PGDATA, POSTGRES } from './workloads.ts';

const SIDES: readonly Side[] = ['pool', 'ext4'];
const EXT4_MAGIC = 0xef53;
const CLIENTS = 4;
/** The transactions between two snapshots: ten per second, with a copy every ten seconds. */
const TRANSACTIONS = 100;

const serviceOf = (side: Side): object => ({
  image: POSTGRES,
  environment: { POSTGRES_PASSWORD: 'bench', PGUSER: 'postgres' },
  network_mode: 'bridge',
  volumes: [`${side}:${PGDATA}`],
});

export async function measurePgbench(run: Run): Promise<Figure[]> {
  const { rounds, pgbench: size } = run.plan;
  run.note('pgbench: starting the node');
  // The host gets no loop-mounted disk here, because that would put a second loop device under the
  // pool.
  const site = await Site.start(run, { names: ['manager'], poolMib: 45 * size.scale + 4096 });
  const { manager: host, directory } = site.hosts;
  if (statfsSync(directory).type !== EXT4_MAGIC)
    throw new CannotRun('the row pgbench needs TMPDIR on ext4');
  await site.deploy({
    services: Object.fromEntries(SIDES.map((side) => [side, serviceOf(side)])),
    volumes: { pool: { 'x-skein': { backup: { to: 'vault' } } }, ext4: {} },
  });
  const paths = {
    pool: await site.pathOf(host, `${STACK}_pool`, true),
    ext4: await site.pathOf(host, `${STACK}_ext4`, false),
  };
  const containers = {
    pool: await site.containerOf(host, 'pool'),
    ext4: await site.containerOf(host, 'ext4'),
  };
  const inside = (side: Side, ...command: readonly string[]): Promise<string> =>
    host.engine.inside(containers[side], ...command);
  const pgbench = (side: Side, limit: string): Promise<string> =>
    inside(side, 'pgbench', '--no-vacuum', `--client=${CLIENTS}`, limit);
  /** Flushes one side's writes to disk, so that they do not slow down the other. */
  const flush = async (side: Side): Promise<void> => {
    await inside(side, 'psql', '-c', 'checkpoint');
    runCommand('sync', '-f', paths[side]);
  };

  const compare = async (scenario: string): Promise<Figure[]> => {
    run.note(scenario);
    const rates: Record<Side, number[]> = { pool: [], ext4: [] };
    for (const side of SIDES) await flush(side);
    for (let round = 0; round < rounds; round += 1) {
      for (const side of round % 2 === 0 ? SIDES : SIDES.toReversed()) {
        const output = await pgbench(side, `--time=${size.seconds}`);
        rates[side].push(Number(/^tps = ([\d.]+)/m.exec(output)?.[1] ?? assert.fail(output)));
        await flush(side);
      }
    }
    for (const side of SIDES) {
      const sums = await inside(side, 'psql', '-Atqc', DISTINCT_SUMS);
      assert.match(sums, /^1\|[1-9]/, `pgbench's balances agree on ${side}`);
    }
    const about = { scenario, metric: 'rate' };
    return [
      ...SIDES.map((side) => ({ ...about, side, unit: 'tps', samples: rates[side] })),
      { ...about, side: 'pool / ext4', unit: 'x', samples: ratios(rates.pool, rates.ext4) },
    ];
  };

  for (const side of SIDES) {
    await until('Postgres listens', WAIT_MS, () => inside(side, 'pg_isready', '--host=127.0.0.1'));
    await inside(side, 'pgbench', '--initialize', '--quiet', `--scale=${size.scale}`);
  }
  const fresh = await compare('pgbench, new');

  run.note(`pgbench: ${size.snapshots} snapshots`);
  const pathOfSnapshot = (index: number): string =>
    join(poolPathOf(join(directory, host.name, 'data')), `bench-${index}`);
  // Keep only the last two snapshots, as standby copies do.
  for (let index = 0; index < size.snapshots; index += 1) {
    await pgbench('pool', `--transactions=${TRANSACTIONS / CLIENTS}`);
    await snapshot(paths.pool, pathOfSnapshot(index), { readOnly: true });
    await deleteSubvolumes(pathOfSnapshot(index - 2));
  }
  await pgbench('ext4', `--transactions=${(size.snapshots * TRANSACTIONS) / CLIENTS}`);
  return [...fresh, ...(await compare(`pgbench, after ${size.snapshots} snapshots`))];
}
