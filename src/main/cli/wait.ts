/** Waits until services run as asked, and says how it ended, in words and as an exit code. */
import { setTimeout as sleep } from 'node:timers/promises';
import { BRIEF } from '../../shared/rpc/brief.ts';
import { realEnv } from '../env.ts';
import { CommandError, ExitCode } from './command-error.ts';
import type { Cluster, Control } from '../../shared/client/cluster.ts';
import { forFlag } from './flag-map.ts';
import {
  Convergence,
  CONVERGENCE_DEFAULTS,
  type Judgement,
  type Observation,
} from '../../shared/client/convergence.ts';
import { isGone, Outage } from '../../shared/client/outage.ts';
import type { Progress } from './progress.ts';
import type { Node, Task } from '../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../shared/wire/gen/types.ts';
import { durationMs } from '../../shared/model/time.ts';
import { durationOf } from '../../shared/spec/syntax/quantities.ts';
import { lastLines } from '../../shared/client/last-lines.ts';
import { slotName } from '../../shared/client/task-order.ts';
import { lastLinesText } from './present/diagnoses.ts';

const POLL_MS = 200;
const WATCH_MS = 1000;
/** While one only looks, nothing is given up. */
const WATCHING = { stableMs: 0, failuresMax: Number.POSITIVE_INFINITY, followsRun: true };
/** A look at much takes long; the manager gets this many times as long for itself, up to a bound. */
const REST_FACTOR = 4;
const REST_MS_MAX = 5000;
const SERVICES_PER_LOOK = 100;

export type Waited = {
  readonly id: string;
  readonly name: string;
  /** Whether a rollback is no failure: it was asked for, or nothing was changed. */
  readonly acceptsRollback?: boolean;
  /** Whether a job with a schedule was told to run now. */
  readonly followsRun?: boolean;
};

export type WaitOptions = {
  /** 0 for ever. */
  readonly timeoutMs: number;
  readonly progress: Progress;
  readonly signal?: AbortSignal;
};

/** Milliseconds of `--timeout`. */
export function timeoutMsOf(text: string): number {
  return forFlag('timeout', () => durationMs(durationOf(text)));
}

/** What is seen of each of these services, asked for together; one that is gone is left out. */
async function lookAtSome(
  control: Control,
  ids: readonly string[],
): Promise<ReadonlyMap<string, Observation>> {
  const filters = { serviceIds: ids };
  const [{ services }, { statuses }, { tasks }, current] = await Promise.all([
    control.ListServices({ filters: { idPrefixes: ids } }),
    control.ListServiceStatuses({ services: ids }),
    control.ListTasks({ filters }, { metadata: BRIEF }),
    control.ListTasks({ filters: { ...filters, upToDate: true } }, { metadata: BRIEF }),
  ]);
  const isAnyGlobal = services.some(({ spec }) => spec.mode?.case === 'global');
  // The statuses leave out tasks on nodes that are down, so the nodes are listed only if some may be.
  const counted = statuses.reduce((sum, { runningTasks }) => sum + runningTasks, 0);
  const mayBeDown =
    tasks.filter(({ status }) => status.state === TaskState.RUNNING).length > counted;
  const { nodes } = isAnyGlobal || mayBeDown ? await control.ListNodes({}) : { nodes: [] };
  const paused = pausedNodes(nodes);
  const down = nodes.filter(({ status }) => status.state === NodeStatusState.DOWN);
  const downNodes = new Map(down.map(({ id, status }) => [id, status.message]));
  const upToDate = new Set(current.tasks.map((task) => task.id));
  const tasksOf = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  const statusOf = new Map(statuses.map((status) => [status.serviceId, status]));
  const observed = services.map((service): [string, Observation] => [
    service.id,
    {
      service,
      desiredTasks: statusOf.get(service.id)?.desiredTasks ?? 0,
      completedTasks: statusOf.get(service.id)?.completedTasks ?? 0,
      tasks: tasksOf.get(service.id) ?? [],
      upToDate,
      pausedNodes: service.spec.mode?.case === 'global' ? paused : new Set(),
      downNodes,
    },
  ]);
  return new Map(observed);
}

/** Looks at all, some at a time: a manager has other things to do, and answers are held in memory. */
async function* lookAt(
  control: Control,
  ids: readonly string[],
): AsyncGenerator<readonly [id: string, Observation | undefined], void> {
  for (let from = 0; from < ids.length; from += SERVICES_PER_LOOK) {
    const some = ids.slice(from, from + SERVICES_PER_LOOK);
    const seen = await lookAtSome(control, some);
    for (const id of some) yield [id, seen.get(id)];
  }
}

function pausedNodes(nodes: readonly Node[]): ReadonlySet<string> {
  const paused = nodes.filter(({ spec }) => spec.availability === NodeSpecAvailability.PAUSE);
  return new Set(paused.map(({ id }) => id));
}

/** The judgements that ended the waits, by service; those that are still waiting when time was up. */
async function waitForAll(
  control: Control,
  services: readonly Waited[],
  { timeoutMs, progress, signal }: WaitOptions,
): Promise<ReadonlyMap<string, Judgement>> {
  const waiting = new Map(
    services.map(({ id, name, acceptsRollback = false, followsRun = false }) => [
      id,
      {
        name,
        convergence: new Convergence({ ...CONVERGENCE_DEFAULTS, acceptsRollback, followsRun }),
      },
    ]),
  );
  const ends = new Map<string, Judgement>();
  const startedMs = realEnv.nowMs();
  const isOver = (): boolean => timeoutMs > 0 && realEnv.nowMs() - startedMs >= timeoutMs;
  const outage = new Outage(realEnv.nowMs, {
    givenUp: (why, seconds) =>
      `the change is stored, but no manager has told for ${seconds} s what becomes of it: ${why}`,
  });

  async function judgeAll(): Promise<void> {
    for await (const [id, seen] of lookAt(control, [...waiting.keys()])) {
      signal?.throwIfAborted();
      const { name, convergence } = waiting.get(id) ?? {};
      if (name === undefined || convergence === undefined) continue;
      if (seen === undefined) throw new CommandError(`service ${id} not found`);
      const judgement = convergence.observe(seen, realEnv.nowMs());
      progress.update(name, judgement);
      if (judgement.outcome === 'waiting' && !isOver()) continue;
      ends.set(id, judgement);
      waiting.delete(id);
    }
  }

  while (waiting.size > 0) {
    const lookedMs = realEnv.nowMs();
    try {
      await judgeAll();
      outage.over();
    } catch (error) {
      if (!isGone(error)) throw error;
      outage.goesOn(error, isOver());
    }
    if (waiting.size > 0) await sleep(restMs(lookedMs, POLL_MS), undefined, { signal });
  }
  return ends;
}

/** Until the next look, after one that began at this time. */
function restMs(lookedMs: number, leastMs: number): number {
  const tookMs = realEnv.nowMs() - lookedMs;
  return Math.max(leastMs, Math.min(tookMs * REST_FACTOR, REST_MS_MAX));
}

/**
 * Shows what becomes of all services, until the signal aborts: what runs when this begins is known, and
 * not shown before something happens to it. A manager that does not answer for a while is asked again.
 */
export async function watchServices(
  control: Control,
  { progress, signal }: { readonly progress: Progress; readonly signal: AbortSignal },
): Promise<void> {
  const seen = new Map<string, Convergence>();
  const unchanged = new Set<string>();
  while (!signal.aborted) {
    const startedMs = realEnv.nowMs();
    try {
      await showAll(control, { progress, signal, seen, unchanged });
      await sleep(restMs(startedMs, WATCH_MS), undefined, { signal });
    } catch (error) {
      if (!(error instanceof Error)) throw error;
      if (!signal.aborted) await pause(signal);
    }
  }
  progress.end();
}

async function showAll(
  control: Control,
  show: {
    readonly progress: Progress;
    readonly signal: AbortSignal;
    readonly seen: Map<string, Convergence>;
    /** Services that run as they did when this began. */
    readonly unchanged: Set<string>;
  },
): Promise<void> {
  const isFirst = show.seen.size === 0;
  const { services } = await control.ListServices({}, { signal: show.signal });
  const ids = services.map(({ id }) => id);
  for await (const [id, observation] of lookAt(control, ids)) {
    if (observation === undefined) continue; // it went meanwhile
    const convergence = show.seen.get(id) ?? new Convergence(WATCHING);
    show.seen.set(id, convergence);
    const { name } = observation.service.spec.annotations;
    const judgement = convergence.observe(observation, realEnv.nowMs());
    const { ready, wanted, problem, transitions } = judgement;
    const isCalm = ready === wanted && problem === '' && transitions.length === 0;
    if (isCalm && isFirst) show.unchanged.add(id);
    if (isCalm && show.unchanged.has(id)) continue;
    show.unchanged.delete(id);
    show.progress.update(name, judgement);
  }
}

/** Until it is worth to ask again, or the signal aborts. */
async function pause(signal: AbortSignal): Promise<void> {
  const over = Promise.withResolvers<void>();
  const timer = setTimeout(over.resolve, WATCH_MS);
  signal.addEventListener('abort', () => over.resolve(), { once: true });
  await over.promise;
  clearTimeout(timer);
}

/** Services that are not as asked, each with its reason; the exit code is that of the first. */
export class NotConverged extends CommandError {
  readonly services: readonly Waited[];

  constructor(failures: readonly Failure[]) {
    const texts = failures.map(({ error }) => error.message);
    super(texts.join('\n'), failures[0]?.error.exitCode);
    this.services = failures.map(({ service }) => service);
  }
}

type Failure = {
  readonly service: Waited;
  readonly error: CommandError;
  readonly task: Task | undefined;
};

function failureOf({ name }: Waited, judgement: Judgement): CommandError | undefined {
  const { outcome, ready, wanted, older, problem } = judgement;
  const because = problem === '' ? '' : `: ${problem}`;
  const kept = older === 0 ? '' : `, ${older} of the version before run on`;
  const count = `${ready} of ${wanted} tasks are ready${kept}`;
  if (outcome === 'converged') return undefined;
  if (outcome === 'failed') {
    return new CommandError(`service ${name} keeps failing, ${count}${because}`);
  }
  if (outcome === 'paused') {
    return new CommandError(`the update of service ${name} is paused${because}`, ExitCode.PAUSED);
  }
  if (outcome === 'stalled') {
    const text = `the update of service ${name} is stalled, ${count}${because}`;
    return new CommandError(text, ExitCode.TIMEOUT);
  }
  if (outcome === 'rolled-back') {
    return new CommandError(`service ${name} was rolled back${because}`, ExitCode.ROLLED_BACK);
  }
  const text = `service ${name} did not converge in time, ${count}${because}`;
  return new CommandError(text, ExitCode.TIMEOUT);
}

/**
 * Waits for all of them at once.
 *
 * @throws NotConverged once all have ended; or CommandError when the wait was interrupted, which changes
 * nothing in the cluster
 */
export async function waitForServices(
  cluster: Cluster,
  services: readonly Waited[],
  options: WaitOptions,
): Promise<void> {
  const interrupted = new AbortController();
  const onInterrupt = (): void => interrupted.abort();
  process.once('SIGINT', onInterrupt);
  const signal = AbortSignal.any([
    interrupted.signal,
    ...(options.signal === undefined ? [] : [options.signal]),
  ]);
  try {
    const ends = await waitForAll(cluster.control, services, { ...options, signal });
    const failures = services.flatMap((service): Failure[] => {
      const judgement = ends.get(service.id);
      const error = judgement && failureOf(service, judgement);
      return error === undefined ? [] : [{ service, error, task: judgement?.failedTask }];
    });
    for (const { task } of failures) {
      if (task === undefined) continue;
      options.progress.note(lastLinesText(slotName(task), await lastLines(cluster, task.id)));
    }
    if (failures.length > 0) throw new NotConverged(failures);
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new CommandError(
      'the wait was interrupted; the services go on by themselves',
      ExitCode.INTERRUPTED,
    );
  } finally {
    process.off('SIGINT', onInterrupt);
    options.progress.end();
  }
}
