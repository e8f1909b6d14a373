/**
 * What traffic costs on a real node, beside `docker run -p`, Docker's resolver and Caddy, and beside another build.
 * bench/README.md describes the method.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { whyNoEngine } from '../test/support/dockerd.ts';
import { WAIT_MS } from '../test/support/hosts.ts';
import { whyNoImages } from '../test/support/images.ts';
import { missingCommands } from '../test/support/run.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { count, parseFlags } from './kit/flags.ts';
import { ratios } from './kit/stats.ts';
import { cpuMsBetween, threadTimes, totalMemory } from './peers/processes.ts';
import { skeinBinary } from './support/binary.ts';
import { dockerSide, processesOf, type Side, skeinSide, startHost } from './traffic/sides.ts';
import { type Work, WORKS } from './traffic/works.ts';

/** The smallest request count: one for each concurrent client. */
const FEWEST_REQUESTS = 32;
/**
 * How long to wait for connections to close and the request log to be stored, so that their cost
 * counts too.
 */
const TAIL_MS = 300;
const SETTLE_MS = 15_000;

const FLAGS = {
  binary: { type: 'string' },
  base: { type: 'string' },
  rounds: { type: 'string' },
} as const;

export function whyNoTraffic(): string | undefined {
  if (missingCommands('h2load').length > 0)
    return 'h2load is not installed; on Debian, run `apt-get install nghttp2-client`';
  return whyNoEngine('28') ?? whyNoImages();
}

/** Microseconds of CPU for each request. */
type Cost = { readonly 'whole path': number; readonly proxy: number };

async function costOf(side: Side, work: Work): Promise<Cost> {
  const proxy = processesOf(side.proxyPid);
  const others = [side.enginePid, ...processesOf(side.containerPid)];
  const [proxyBefore, othersBefore] = [threadTimes(proxy), threadTimes(others)];
  const clientMs = await work.run(side, work.count);
  await sleep(TAIL_MS);
  const proxyMs = cpuMsBetween(proxyBefore, threadTimes(proxy));
  const allMs = proxyMs + clientMs + cpuMsBetween(othersBefore, threadTimes(others));
  return { 'whole path': (1000 * allMs) / work.count, proxy: (1000 * proxyMs) / work.count };
}

/** Returns each side's costs per round. The first round is a warm-up, and is not counted. */
async function measure(
  sides: readonly Side[],
  work: Work,
  rounds: number,
): Promise<Map<string, Cost[]>> {
  const costs = new Map<string, Cost[]>();
  for (let round = 0; round <= rounds; round += 1) {
    for (const side of round % 2 === 0 ? sides.toReversed() : sides) {
      const cost = await costOf(side, work);
      const name = side.name === 'docker' ? work.rival : side.name;
      if (round > 0) costs.getOrInsert(name, []).push(cost);
    }
  }
  return costs;
}

function recordCosts(
  session: Session,
  { scenario, rival }: Work,
  costs: Map<string, Cost[]>,
): void {
  const metrics: (keyof Cost)[] = rival === 'caddy' ? ['proxy'] : ['whole path', 'proxy'];
  for (const metric of metrics) {
    const label = { scenario, metric, better: 'less' } as const;
    const samplesOf = (side: string): number[] =>
      (costs.get(side) ?? []).map((cost) => cost[metric]);
    for (const side of costs.keys()) {
      if (side === 'docker' && metric === 'proxy') continue;
      session.record({ ...label, side, unit: 'µs of CPU' }, samplesOf(side));
      if (side === 'skein') continue;
      session.record(
        { ...label, side: `skein / ${side}`, unit: 'x' },
        ratios(samplesOf('skein'), samplesOf(side)),
      );
    }
  }
}

async function recordMemory(
  session: Session,
  scenario: string,
  nodes: readonly Side[],
): Promise<void> {
  if (session.size !== 'tiny') await sleep(SETTLE_MS);
  const all = nodes.map(({ name, proxyPid }) => ({ name, ...totalMemory(processesOf(proxyPid)) }));
  const [own, base] = all;
  for (const metric of ['private', 'pss'] as const) {
    const label = { scenario, metric, unit: 'MiB', better: 'less' } as const;
    for (const node of all) session.record({ ...label, side: node.name }, [node[metric]]);
    if (own === undefined || base === undefined) continue;
    session.record({ ...label, side: 'skein - base' }, [own[metric] - base[metric]]);
    session.record({ ...label, side: 'skein / base', unit: 'x' }, [own[metric] / base[metric]]);
  }
}

async function run(session: Session): Promise<void> {
  const flags = parseFlags({ args: [...session.args], options: FLAGS });
  const rounds = count('rounds', flags.rounds) ?? session.pick({ tiny: 1, short: 3, full: 9 });
  const why = whyNoTraffic();
  if (why !== undefined) throw new CannotRun(why);
  const base = flags.base === undefined ? undefined : skeinBinary(flags.base, session);
  using undo = new Undo();
  const hosts = await startHost(undo, skeinBinary(flags.binary, session));
  const nodes = [await skeinSide('skein', hosts)];
  if (base !== undefined) nodes.push(await skeinSide('base', await startHost(undo, base)));
  const sides = [...nodes, await dockerSide(undo, hosts)];
  for (const side of sides) {
    for (const work of WORKS.filter(({ scenario }) => !scenario.includes('MiB'))) {
      await until(`${side.name} is ready: ${work.scenario}`, WAIT_MS, () =>
        work.run(side, FEWEST_REQUESTS).then(() => true),
      );
    }
  }
  await recordMemory(session, 'memory before the load', nodes);
  for (const full of WORKS) {
    const work = session.size === 'tiny' ? { ...full, count: FEWEST_REQUESTS } : full;
    recordCosts(session, work, await measure(sides, work, rounds));
  }
  await recordMemory(session, 'memory after the load', nodes);
}

export const bench: Bench = {
  about:
    "CPU and memory of ports, lookups and routes, beside docker run -p, Docker's resolver and Caddy",
  onRequest: true,
  run,
};
