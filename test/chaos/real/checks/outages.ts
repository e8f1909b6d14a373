/** Which requests may fail in a step, and for how long. */
import {
  type AcceptQueue,
  type Disturbance,
  LEASE_LEFT_MS,
  type Observations,
  type Path,
  type Sample,
  seconds,
  type Span,
  type StepRecord,
  type Violation,
} from '../observations.ts';

/** In seconds on a quiet machine. An order passes a port or a route, and then a virtual IP. */
const GOALS: Readonly<Record<Path, number>> = {
  port: 2,
  route: 2,
  vip: 3,
  single: 3,
  name: 0,
  outbound: 0,
  order: 3,
};
const REPLACEMENT_GOAL = 15;
const FOLLOW_GOAL = 5;

/** A run fails only well above a goal, so that a busy machine does not fail it. */
export const limitMs = (goal: number): number => Math.max(4 * goal, 10) * 1000;

/** Failures this close together are one outage: with a dead backend among several, most requests succeed. */
const GAP_MS = 9500;

/** From the start of the first failed request to the start of the last. */
export type Outage = Span & {
  readonly host: string;
  readonly path: Path;
  readonly count: number;
  readonly last: Sample;
};

export const samplesOf = (step: StepRecord, samples: readonly Sample[]): Sample[] =>
  samples.filter(({ startMs }) => startMs >= step.startMs && startMs < step.endMs);

export const rebootsAllManagers = ({ reboots, hosts, hitsOnlyManager }: Disturbance): boolean =>
  reboots === true && (hosts.length === 3 || hitsOnlyManager === true);

export function outagesOf(samples: readonly Sample[]): Outage[] {
  const outages: Outage[] = [];
  for (const last of samples
    .filter(({ error }) => error !== undefined)
    .toSorted((a, b) => a.startMs - b.startMs)) {
    const { host, path, startMs: atMs } = last;
    const index = outages.findIndex(
      (each) => each.host === host && each.path === path && atMs - each.endMs <= GAP_MS,
    );
    const [open] = index < 0 ? [] : outages.splice(index, 1);
    outages.push({
      host,
      path,
      last,
      startMs: open?.startMs ?? atMs,
      endMs: atMs,
      count: (open?.count ?? 0) + 1,
    });
  }
  return outages;
}

/** Whether the request's own host may be unable to serve it. */
function isEntryDown(
  { changes }: StepRecord,
  active: readonly Disturbance[],
  { host, path }: Sample,
): boolean {
  // A host without a leader does not learn where tasks have gone.
  const mayBeStale = path !== 'name' && (changes.includes('web') || active.length > 1);
  return active.some(
    ({ hosts, keeps = [] }) => hosts.includes(host) && (mayBeStale || !keeps.includes(path)),
  );
}

/** Whether the database's host may have reached neither a leader nor its standby for a whole lease. */
function mayBeFenced({ isLeased, changes, disturbances }: StepRecord, { endMs }: Sample): boolean {
  const lasting = disturbances.filter(({ startMs }) => endMs - startMs >= LEASE_LEFT_MS);
  const hit = new Set(lasting.flatMap(({ hosts }) => hosts));
  return isLeased === true && hit.size >= (changes.includes('nodes') ? 1 : 2);
}

/** For how many seconds such requests may fail. Undefined if nothing can be expected to serve them. */
export function goalOf(step: StepRecord, sample: Sample): number | undefined {
  const { changes, placement } = step;
  const { path } = sample;
  const active = step.disturbances.filter(({ startMs }) => startMs <= sample.endMs);
  if (isEntryDown(step, active, sample)) return undefined;
  const hit = new Set(active.flatMap(({ hosts }) => hosts));
  const isHit = (host: string): boolean => hit.has(host);
  const areSilent = active.every(({ isSilent }) => isSilent);
  const hasLeader = hit.size === 1 && !active.some(({ hitsOnlyManager }) => hitsOnlyManager);
  const replacement =
    areSilent && hasLeader && !changes.includes('nodes') ? REPLACEMENT_GOAL : undefined;
  if (path === 'outbound') return GOALS[path];
  if (path === 'single') {
    if (changes.includes('single')) return REPLACEMENT_GOAL;
    return placement.single.ever.some(isHit) ? replacement : GOALS[path];
  }
  if (path === 'order' && mayBeFenced(step, sample)) return undefined;
  // A replica on a host that is only partly cut off takes orders, but may not reach the database.
  if (
    path === 'order' &&
    (changes.includes('database') || placement.db.ever.some(isHit) || !areSilent)
  )
    return undefined;
  return hit.size > 0 && placement.web.always.every(isHit) ? replacement : GOALS[path];
}

/** The step's requests that have a goal. */
export const judgedSamples = (step: StepRecord, samples: readonly Sample[]): Sample[] =>
  samplesOf(step, samples).filter((sample) => goalOf(step, sample) !== undefined);

export const describeOutage = ({ path, host, startMs, endMs, count, last }: Outage): string =>
  `${path} at ${host} failed for ${seconds(endMs - startMs)} s (${count} requests, the last with "${last.error}")`;

/** The longest queue of each listener. A long one shows that its thread was starved or blocked. */
export function describeQueues(queues: readonly AcceptQueue[], { startMs, last }: Outage): string {
  const during = queues.filter(({ atMs }) => atMs >= startMs && atMs <= last.endMs);
  const longest = Array.from(
    Map.groupBy(during, ({ host, listener }) => `${host} ${listener}`),
    ([name, own]) => `${Math.max(...own.map(({ length }) => length))} at ${name}`,
  );
  return `accept queues: ${longest.join(', ') || 'none seen'}`;
}

export function* checkOutages({
  steps,
  samples,
  acceptQueues,
}: Observations): Generator<Violation> {
  for (const step of steps) {
    for (const outage of outagesOf(judgedSamples(step, samples))) {
      const goal = goalOf(step, outage.last) ?? 0;
      if (outage.endMs - outage.startMs > limitMs(goal))
        yield {
          atMs: outage.startMs,
          text: `${describeOutage(outage)}; the goal is ${goal} s; ${describeQueues(acceptQueues, outage)}`,
        };
    }
    // How long the process takes to start depends on the machine's load.
    const followMs = step.rejoin ? step.rejoin.followMs - step.rejoin.respondMs : 0;
    if (followMs > limitMs(FOLLOW_GOAL))
      yield {
        atMs: step.startMs,
        text: `a manager followed ${seconds(followMs)} s after its return; the goal is ${FOLLOW_GOAL} s`,
      };
  }
}
