/**
 * Compares the CPU cost of Skein's HTTPS proxy with Caddy's and Traefik's. Each terminates TLS with
 * a P-256 key and forwards HTTP/1.1 to the same task; only Skein logs requests. The proxies are
 * measured alternately, and the figure is work per CPU-second of the whole process.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { missingCommands } from '../test/support/run.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import { type Proxy, startProxies } from './edge/proxies.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { EDGE_GOALS } from './kit/goals.ts';

/** How long to wait for the request log's last batch to be stored, so that its cost counts too. */
const LAST_BATCH_MS = 300;

type Work = {
  readonly scenario: string;
  readonly things: string;
  readonly path: string;
  readonly count: number;
  /** The flags for h2load. */
  readonly flags: readonly string[];
  /**
   * Whether three clients each send a third of the requests: to one of Skein's three nodes each, or
   * all to Caddy or Traefik.
   */
  readonly isSpread?: boolean;
};

async function load({ host, ports }: Proxy, { path, count, flags, isSpread }: Work): Promise<void> {
  const clients = isSpread === true ? 3 : 1;
  const share = count / clients;
  const send = async (port: number | undefined): Promise<void> => {
    const where = [`--connect-to=127.0.0.1:${port}`, `https://${host}:${port}${path}`];
    const { stdout } = await promisify(execFile)('h2load', [`-n${share}`, ...flags, ...where]);
    assert.match(stdout, new RegExp(`status codes: ${share} 2xx`));
    assert.match(stdout, new RegExp(` ${share} succeeded`));
  };
  await Promise.all(Array.from({ length: clients }, (_, at) => send(ports[at % ports.length])));
}

const cpuSeconds = ({ processes }: Proxy): number =>
  processes.reduce((sum, each) => sum + each.cpuSeconds(), 0);

/** The number of measured rounds, which follow one warm-up round. */
const roundsOf = ({ pick }: Session): number => pick({ tiny: 1, short: 3, full: 7 });

async function measure(session: Session, proxies: readonly Proxy[], work: Work): Promise<void> {
  const rates = new Map(proxies.map(({ name }): [string, number[]] => [name, []]));
  for (let round = 0; round <= roundsOf(session); round += 1) {
    for (const proxy of proxies) {
      const before = cpuSeconds(proxy);
      await load(proxy, work);
      if (proxy.name.startsWith('skein')) await sleep(LAST_BATCH_MS);
      // Count at least 10 ms, the resolution of the kernel's CPU times.
      const used = Math.max(0.01, cpuSeconds(proxy) - before);
      if (round > 0) rates.get(proxy.name)?.push(work.count / used);
    }
  }
  const caddy = rates.get('caddy');
  for (const [side, samples] of rates) {
    const label = { scenario: work.scenario, side, better: 'more' } as const;
    session.record({ ...label, metric: 'cpu', unit: `${work.things}/s` }, samples);
    if (caddy === undefined || side === 'caddy') continue;
    const ratios = samples.map((rate, at) => rate / (caddy[at] ?? rate));
    const goal = side === 'skein' ? EDGE_GOALS[work.scenario] : undefined;
    session.record({ ...label, metric: 'of caddy', unit: 'x', goal }, ratios);
  }
}

function worksOf({ pick }: Session): readonly Work[] {
  const small = {
    things: 'requests',
    path: '/small',
    count: pick({ tiny: 64, short: 10_000, full: 40_000 }),
  };
  const mebibytes = pick({ tiny: 4, short: 400, full: 1000 });
  const handshakes = pick({ tiny: 4, short: 400, full: 800 });
  return [
    { ...small, scenario: 'HTTP/1.1', flags: ['--h1', '-c32'] },
    { ...small, scenario: 'HTTP/2', flags: ['-c4', '-m8'] },
    {
      ...small,
      scenario: 'three nodes with a replica on each',
      count: pick({ tiny: 66, short: 18_000, full: 60_000 }),
      flags: ['--h1', '-c11'],
      isSpread: true,
    },
    {
      scenario: 'large responses',
      things: 'MiB',
      path: '/large',
      count: mebibytes,
      flags: ['--h1', '-c4'],
    },
    {
      ...small,
      scenario: 'new connections',
      things: 'connections',
      count: handshakes,
      flags: ['--h1', `-c${handshakes}`, '--rate=4', '--rate-period=10ms'],
    },
  ];
}

/**
 * With a scenario's name as an argument, runs only that scenario. `goals` runs only those that have
 * a goal.
 */
async function run(session: Session): Promise<void> {
  const isTiny = session.size === 'tiny';
  const hasLoad = missingCommands('h2load').length === 0;
  if (!hasLoad && !isTiny) {
    throw new CannotRun('h2load is not installed; on Debian, run `apt-get install nghttp2-client`');
  }
  using undo = new Undo();
  const hasOnlyGoals = session.args.includes('goals');
  const rivalNames = hasOnlyGoals ? ['caddy'] : ['caddy', 'traefik'];
  const { oneNode, twoNodes, threeNodes, rivals, countLogged } = await startProxies(
    undo,
    isTiny ? [] : rivalNames,
  );
  const oneTask = hasOnlyGoals ? [oneNode] : [oneNode, twoNodes];
  if (!hasLoad) session.note('only memory is measured: h2load (nghttp2-client) is not installed');
  const works = worksOf(session).filter(
    ({ scenario }) =>
      hasLoad &&
      (session.args.length === 0 ||
        session.args.includes(scenario) ||
        (hasOnlyGoals && scenario in EDGE_GOALS)),
  );
  let sent = 0;
  for (const work of works) {
    const own = work.isSpread === true ? [threeNodes] : oneTask;
    await measure(session, [...own, ...rivals], work);
    sent += own.length * work.count * (roundsOf(session) + 1);
  }
  for (const { name: side, processes } of [oneNode, ...rivals]) {
    const label = {
      scenario: 'after the load',
      side,
      metric: 'memory',
      unit: 'MiB',
      better: 'less',
    } as const;
    session.record(
      label,
      processes.map((each) => each.residentBytes() / 2 ** 20),
    );
  }
  // Check the request log last, because searching it uses CPU and memory.
  await until(`${sent} requests are logged`, 120_000, async () => (await countLogged()) === sent);
}

export const bench: Bench = {
  about:
    'requests, bytes and handshakes per CPU-second of the HTTPS proxy, beside Caddy and Traefik',
  run,
};
