/**
 * Measures the overhead of a published port. The same clients reach the same task directly, through
 * Docker's userland proxy, through one node, and through two nodes, which use HTTP/2 with mutual
 * TLS. The clients, the task and each proxy are separate processes. Each round measures every path
 * once.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Bench, Goal, Session } from './kit/bench.ts';
import { networkChanges } from './mesh/changes.ts';
import { connections, exchange, megabytes, open, roundTrips } from './mesh/clients.ts';
import { virtualIps } from './mesh/virtual-ip.ts';
import { type Variant, Variants } from './mesh/paths.ts';

const MANY = 100;

/** The goals for the path through one node, as a fraction of the direct connection's rate. */
const GOALS: Readonly<Record<string, Goal>> = {
  connections: { atLeast: 0.25 },
  'MiB, 1 stream': { atLeast: 0.4 },
};

type Work = {
  readonly things: string;
  readonly count: number;
  readonly run: (variant: Variant, count: number) => Promise<number>;
};

type Sample = { readonly rate: number; readonly cpuMicros: number | undefined };

/** Measures each path's rate and CPU cost in each round, after one warm-up round. */
async function samplesOf(variants: readonly Variant[], rounds: number, work: Work) {
  const samples = new Map<string, Sample[]>(variants.map(({ name }) => [name, []]));
  for (let round = 0; round <= rounds; round += 1) {
    for (const variant of variants) {
      const before = variant.proxy?.cpuSeconds() ?? 0;
      const startMs = performance.now();
      const done = await work.run(variant, work.count);
      const rate = (done * 1000) / (performance.now() - startMs);
      const used = variant.proxy && variant.proxy.cpuSeconds() - before;
      const cpuMicros = used && (used * 1e6) / done;
      if (round > 0) samples.get(variant.name)?.push({ rate, cpuMicros });
    }
  }
  return samples;
}

function report(
  session: Session,
  things: string,
  all: ReadonlyMap<string, readonly Sample[]>,
): void {
  const direct = all.get('direct') ?? [];
  for (const [side, samples] of all) {
    const common = { scenario: things, side } as const;
    const rates = samples.map(({ rate }) => rate);
    session.record({ ...common, metric: 'rate', unit: `${things}/s`, better: 'more' }, rates);
    if (side === 'direct') continue;
    const goal = side === 'one node' ? GOALS[things] : undefined;
    const ratios = rates.map((rate, at) => rate / (direct[at]?.rate ?? rate));
    session.record({ ...common, metric: 'of direct', unit: 'x', better: 'more', goal }, ratios);
    const cpu = samples.flatMap(({ cpuMicros }) => cpuMicros ?? []);
    session.record({ ...common, metric: 'cpu', unit: 'µs each', better: 'less' }, cpu);
  }
}

/** Measures each proxy's memory per open connection, in KiB. */
async function memory(
  session: Session,
  variants: readonly Variant[],
  count: number,
): Promise<void> {
  for (const variant of variants) {
    if (variant.proxy === undefined) continue;
    const before = variant.proxy.residentBytes();
    const sockets = await Promise.all(Array.from({ length: count }, () => open(variant)));
    await Promise.all(sockets.map(exchange));
    const each = (variant.proxy.residentBytes() - before) / count / 1024;
    for (const socket of sockets) socket.destroy();
    await sleep(200);
    const label = { scenario: 'open connections', side: variant.name, metric: 'memory' } as const;
    session.record({ ...label, unit: 'KiB each', better: 'less' }, [each]);
  }
}

async function publishedPorts(session: Session): Promise<void> {
  using variants = new Variants();
  await variants.start();
  const count = (tiny: number, short: number, full: number): number =>
    session.pick({ tiny, short, full });
  const works: readonly Work[] = [
    { things: 'connections', count: count(32, 3200, 12_800), run: connections },
    { things: 'round trips', count: count(20, 5000, 30_000), run: roundTrips },
    {
      things: 'MiB, 1 stream',
      count: count(2, 500, 3000),
      run: (variant, mebibytes) => megabytes(variant, mebibytes, 1),
    },
    {
      things: `MiB, ${MANY} streams`,
      count: count(10, 500, 3000),
      run: (variant, mebibytes) => megabytes(variant, mebibytes, MANY),
    },
  ];
  // Measure memory first, before other work has grown the proxies' heaps.
  await memory(session, variants.all, count(10, 1000, 2000));
  const rounds = count(1, 3, 7);
  for (const work of works)
    report(session, work.things, await samplesOf(variants.all, rounds, work));
}

const PARTS = { ports: publishedPorts, vip: virtualIps, changes: networkChanges };

/** With a key of `PARTS` as an argument, runs only that part. */
async function run(session: Session): Promise<void> {
  const all = Object.entries(PARTS);
  const named = all.filter(([name]) => session.args.includes(name));
  for (const [, part] of named.length > 0 ? named : all) await part(session);
}

export const bench: Bench = {
  about:
    'connections, round trips and bytes through published ports and virtual IPs, against direct ones; the cost of a network change',
  run,
};
