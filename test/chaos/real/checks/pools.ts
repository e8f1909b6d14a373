/** Checks that clients with a connection pool follow the database. */
import {
  type DatabaseStart,
  HOST_NAMES,
  LEASE_LEFT_MS,
  type Observations,
  type Order,
  seconds,
  type StepRecord,
  type Violation,
} from '../observations.ts';
import { limitMs } from './outages.ts';

const FOLLOW_GOAL = 5;

/** The host that an automatic failover has left was down, so its probe is replaced, even if the fault ends first. */
const failedOverFrom = ({ isLeased, disturbances, placement }: StepRecord, to: string): string[] =>
  disturbances
    .filter(({ startMs, endMs = Infinity }) => isLeased && endMs - startMs >= LEASE_LEFT_MS)
    .flatMap(({ hosts }) =>
      hosts.filter((each) => each !== to && placement.db.ever.includes(each)),
    );

/** The hosts whose pools can reach the new database from its start. Others may wait for TCP's retransmissions. */
function undisturbedHosts(step: StepRecord, { host, acceptsMs }: DatabaseStart): string[] {
  const lasting = new Set(
    step.disturbances
      .filter(({ endMs = Infinity }) => endMs > acceptsMs)
      .flatMap(({ hosts }) => hosts),
  );
  if (lasting.has(host) || lasting.size > 1) return [];
  const withoutProbe = step.disturbances.flatMap(({ hosts, reboots }) => (reboots ? hosts : []));
  const excused = lasting.union(new Set([...withoutProbe, ...failedOverFrom(step, host)]));
  return HOST_NAMES.filter((each) => !excused.has(each));
}

/** For each new database and each of those pools: when the pool, and when any other client, first had an order stored. */
function* arrivalsOf({ traits, steps, orders }: Observations) {
  if (!traits.includes('pooled')) return;
  for (const step of steps) {
    const start = step.newDatabase;
    if (start === undefined) continue;
    const firstMs = (pool: Order['pool']): number | undefined =>
      orders.find((order) => order.pool === pool && order.database * 1000 >= start.startedMs)
        ?.endMs;
    const servedMs = firstMs(undefined) ?? step.endMs;
    for (const host of undisturbedHosts(step, start))
      yield { step, host, acceptsMs: start.acceptsMs, servedMs, pooledMs: firstMs(host) };
  }
}

/** The time counts from the first order on a new connection, because Skein routes to the database only once it is healthy. */
export function* checkPools(seen: Observations): Generator<Violation> {
  for (const { step, host, servedMs, pooledMs = step.endMs } of arrivalsOf(seen)) {
    if (pooledMs - servedMs > limitMs(FOLLOW_GOAL))
      yield {
        atMs: servedMs,
        text: `the pool on ${host} had no order for ${seconds(pooledMs - servedMs)} s while the new database served others; the goal is ${FOLLOW_GOAL} s`,
      };
  }
}

export function* poolTimesOf(seen: Observations): Generator<string> {
  for (const [{ text }, arrivals] of Map.groupBy(arrivalsOf(seen), ({ step }) => step)) {
    const times = arrivals.map(
      ({ host, acceptsMs, pooledMs }) =>
        `${host} ${pooledMs === undefined ? 'never' : `${seconds(pooledMs - acceptsMs)} s`}`,
    );
    yield `${text}: from the new database accepting connections to the first pooled order: ${times.join(', ')}`;
  }
}
