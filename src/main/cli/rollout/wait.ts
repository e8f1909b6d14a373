/** Shows a rollout on the terminal, and turns its result into an exit code. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import {
  type Failure,
  failuresIn,
  isConsequence,
} from '../../../shared/client/rollout/failures.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { changeServices, type ServicesChange } from '../../../shared/client/rollout/change.ts';
import {
  followRollout,
  type RolloutEvent,
  type RolloutOptions,
  type RolloutTarget,
} from '../../../shared/client/rollout/rollout.ts';
import { durationMsOf } from '../../../shared/spec/syntax/quantities.ts';
import { BriefRollout } from './brief-rollout.ts';
import { asCommandError, CommandError } from '../command-error.ts';
import { forFlag } from '../flags/flag-map.ts';
import { hintLine, lastLinesText } from '../present/diagnoses.ts';
import type { Progress } from './progress.ts';
import { SlowWaits } from './slow-waits.ts';

export type Waited = RolloutTarget;

export type WaitOptions = Pick<RolloutOptions, 'onTimeLeft' | 'isDecided'> & {
  /** 0 waits without a limit. */
  readonly timeoutMs: number;
  readonly progress: Progress;
  readonly signal?: AbortSignal;
  /** The caller suggests a release to return to. A service's previous spec may have failed too. */
  readonly suggestsRollback?: boolean;
  /** For commands that can change a route. See `RolloutOptions`. */
  readonly rollsBackRoutes?: boolean;
  /** Receives the command for the first failure. A summary then leaves it to the caller to print. */
  readonly onHint?: (service: string, command: string) => void;
};

/** Milliseconds of `--timeout`. */
export function timeoutMsOf(text: string): number {
  return forFlag('timeout', () => durationMsOf(text));
}

/** One line for each service that did not converge. The exit code is that of the first. */
export class NotConverged extends CommandError {
  readonly services: readonly Waited[];

  constructor(failures: readonly Failure[]) {
    const texts = failures.map(({ error }) => error.message);
    super(texts, asCommandError(failures[0]?.error)?.exitCode);
    this.services = failures.map(({ service }) => service);
  }
}

const LOGS_COMMAND = skeinCommand('service', 'logs');

export type ChangeWait = WaitOptions & { readonly isDetached?: boolean };

/** `changeServices` for a command. With `isDetached`, it only stores the change. */
export async function changeAndWait(
  cluster: Cluster,
  change: ServicesChange,
  { isDetached = false, ...options }: ChangeWait,
): Promise<void> {
  if (isDetached) return void (await change.store());
  await changeServices(cluster, change, {
    follow: (services, rules) => waitForServices(cluster, services, { ...options, ...rules }),
  });
}

/**
 * For new services and applied plans; other changes use `changeAndWait`. Waits for all of them at once. Ctrl-C ends the wait and changes nothing in the cluster.
 *
 * @throws NotConverged once all have ended; or what `followRollout` throws
 */
export async function waitForServices(
  cluster: Cluster,
  services: readonly Waited[],
  options: WaitOptions,
): Promise<void> {
  const failed = await showRollout(cluster, services, options);
  if (failed.length > 0) throw new NotConverged(failed);
}

/** Like `waitForServices`, but it returns the failures. */
export async function showRollout(
  cluster: Cluster,
  services: readonly Waited[],
  { timeoutMs, progress, ...options }: WaitOptions,
): Promise<readonly Failure[]> {
  const brief = progress.brief && new BriefRollout(progress.brief, services);
  /** The IDs of the services whose last failed task has an empty log. */
  const silent = new Set<string>();
  const leadsToEmptyLog = ({ service, diagnosis }: Failure): boolean =>
    silent.has(service.id) && diagnosis?.command.startsWith(LOGS_COMMAND) === true;
  const hasHint = (failure: Failure): boolean =>
    !isConsequence(failure) &&
    !leadsToEmptyLog(failure) &&
    (failure.diagnosis?.code !== 'update-paused' || options.suggestsRollback !== true);
  let failed: readonly Failure[];
  try {
    using slowWaits =
      progress.isLog === true ? new SlowWaits((text) => progress.note(text)) : undefined;
    failed = await untilInterrupted((interrupted) => {
      const signal = AbortSignal.any([interrupted, ...(options.signal ? [options.signal] : [])]);
      const events = followRollout(cluster, services, {
        timeoutMs,
        signal,
        rechecks: true,
        onTimeLeft: options.onTimeLeft,
        isDecided: options.isDecided,
        rollsBackRoutes: options.rollsBackRoutes === true,
      });
      return failuresIn(events, services, (event) => {
        if (event.type === 'converged' && event.warning !== undefined)
          progress.note(`Warning: ${event.service.name}: ${event.warning.message}\n`);
        if (event.type === 'task-failed') {
          const { lines, error } = event.output;
          if (lines.length === 0 && error === undefined) silent.add(event.service.id);
          else silent.delete(event.service.id);
        }
        slowWaits?.take(event);
        if (brief !== undefined) brief.take(event);
        else if (event.type !== 'failed' || hasHint(event)) show(event, progress);
      });
    });
  } finally {
    progress.end();
  }
  await brief?.conclude(cluster, failed);
  const hinted = failed.find(hasHint);
  const name = (hinted ?? failed[0])?.service.name;
  if (name === undefined) return failed;
  const command = hinted?.diagnosis?.command ?? skeinCommand('service', 'ps', '--no-trunc', name);
  if (options.onHint !== undefined) options.onHint(name, command);
  else progress.brief?.err(hintLine(name, { command }));
  return failed;
}

/** Runs `work` with a signal that the first Ctrl-C aborts. */
export async function untilInterrupted<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interrupted = new AbortController();
  const onInterrupt = (): void => interrupted.abort();
  process.once('SIGINT', onInterrupt);
  try {
    return await work(interrupted.signal);
  } finally {
    process.off('SIGINT', onInterrupt);
  }
}

function show(event: RolloutEvent, progress: Progress): void {
  const { name } = event.service;
  if (event.type === 'progress') progress.update(name, event.progress);
  if (event.type === 'task-failed')
    progress.note(lastLinesText(event.task.name, event.output, event.isRunning));
  if (event.type === 'failed' && event.diagnosis !== undefined) {
    progress.note(hintLine(name, event.diagnosis));
  }
}
