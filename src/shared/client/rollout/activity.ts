/** Follows what happens to all services, without ever giving one up. */
import { Changes, POLL_MS } from '../changes.ts';
import type { Cluster } from '../cluster.ts';
import { Convergence, type Judgement } from './convergence.ts';
import { observeServices } from './observe.ts';
import { RpcError } from '../../rpc/errors.ts';

const NEVER_GIVE_UP = { stableMs: 0, failuresMax: Number.POSITIVE_INFINITY, followsRun: true };

export type Activity = { readonly service: string; readonly progress: Judgement };

/**
 * Ends when the signal is aborted. A service that is healthy at the start is reported only once something happens
 * to it. Calls that fail are repeated.
 */
export async function* followActivity(
  cluster: Cluster,
  signal: AbortSignal,
): AsyncGenerator<Activity, void> {
  const state: State = { judges: new Map(), unchanged: new Set() };
  while (!signal.aborted) {
    try {
      using changes = await Changes.open(cluster, { kinds: ['service', 'task', 'node'] }, signal);
      for (;;) {
        yield* readAll(cluster, state, signal);
        await changes.next();
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof RpcError)) throw error;
    }
    // Not ended by the signal, so that it cannot reject.
    await cluster.clock.sleep(POLL_MS);
  }
}

type State = {
  /** By service ID. */
  readonly judges: Map<string, Convergence>;
  /** Services that still run as they did at the start. */
  readonly unchanged: Set<string>;
};

async function* readAll(
  { control, clock }: Cluster,
  { judges, unchanged }: State,
  signal: AbortSignal,
): AsyncGenerator<Activity, void> {
  const isFirst = judges.size === 0;
  const { services } = await control.ListServices({}, { signal });
  const ids = services.map(({ id }) => id);
  for await (const [id, observation] of observeServices(control, ids)) {
    if (observation === undefined) continue; // removed meanwhile
    const convergence = judges.get(id) ?? new Convergence(NEVER_GIVE_UP);
    judges.set(id, convergence);
    const progress = convergence.observe(observation, clock.nowMs());
    const { ready, wanted, problem, transitions } = progress;
    const isCalm = ready === wanted && problem === '' && transitions.length === 0;
    if (isCalm && isFirst) unchanged.add(id);
    if (isCalm && unchanged.has(id)) continue;
    unchanged.delete(id);
    yield { service: observation.service.spec.annotations.name, progress };
  }
}
