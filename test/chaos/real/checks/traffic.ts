/** Checks that no client notices a step that hits only daemons. */
import {
  LEASE_LEFT_MS,
  type Observations,
  REQUEST_TIMEOUT_MS,
  type Sample,
  type StepRecord,
  type Violation,
} from '../observations.ts';
import { describeOutage, describeQueues, outagesOf, samplesOf } from './outages.ts';

/** The default `max_pause`. If a daemon fails while a copy pauses the database, the pause lasts this long (VND8). */
const PAUSE_MS = 10_000;

const hitsOnlyDaemons = ({ changes, disturbances }: StepRecord): boolean =>
  changes.length === 0 &&
  disturbances.length > 0 &&
  disturbances.every(({ isOnlyDaemon }) => isOnlyDaemon);

/** When the daemon of the database's host was hit. */
const databaseHits = ({ disturbances, placement }: StepRecord): number[] =>
  disturbances
    .filter(({ hosts }) => hosts.some((host) => placement.db.ever.includes(host)))
    .map(({ startMs }) => startMs);

/** Without the daemon, only a leader renews the lease, and with two daemons away there is none. */
const mayBeFenced = (step: StepRecord, atMs: number): boolean =>
  step.isLeased === true &&
  new Set(step.disturbances.flatMap(({ hosts }) => hosts)).size > 1 &&
  databaseHits(step).some((hitMs) => atMs - hitMs >= LEASE_LEFT_MS);

const mayBePaused = (step: StepRecord, { startMs, endMs }: Sample): boolean =>
  endMs - startMs > REQUEST_TIMEOUT_MS / 2 &&
  databaseHits(step).some((hitMs) => endMs >= hitMs && startMs < hitMs + PAUSE_MS);

export function* checkTraffic({
  steps,
  samples,
  cuts,
  acceptQueues,
}: Observations): Generator<Violation> {
  for (const step of steps.filter(hitsOnlyDaemons)) {
    const judged = samplesOf(step, samples).filter(
      (each) =>
        each.path !== 'order' || !(mayBeFenced(step, each.endMs) || mayBePaused(step, each)),
    );
    for (const outage of outagesOf(judged))
      yield {
        atMs: outage.startMs,
        text: `${describeOutage(outage)}, although only a daemon was hit; ${describeQueues(acceptQueues, outage)}`,
      };
    for (const { atMs, what, isToDatabase } of cuts) {
      if (atMs < step.startMs || atMs > step.endMs || (isToDatabase && mayBeFenced(step, atMs)))
        continue;
      yield { atMs, text: `${what} was cut, although only a daemon was hit` };
    }
  }
}
