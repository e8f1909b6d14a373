/** Why a release has failed, as an error and in the coded form that decides about its rollback. */
import type { ReleaseFailure } from '../../wire/gen/releases.ts';
import type { Judgement } from './convergence.ts';
import { ClientError, type ClientErrorCode, hasClientCode } from '../errors.ts';
import type { RolloutEvent, RolloutTarget } from './rollout.ts';

export type Failure = Extract<RolloutEvent, { type: 'failed' }> & {
  /** As last reported. */
  readonly progress?: Judgement | undefined;
  /** The service was failing before the release too. */
  readonly isOld?: boolean;
};

export const isConsequence = ({ diagnosis }: Failure): boolean =>
  diagnosis?.code === 'dependency-failed';

/** Reads a rollout to its end. Causes come before their consequences, and so decide the exit code. */
export async function failuresIn(
  events: AsyncIterable<RolloutEvent>,
  services: readonly RolloutTarget[],
  onEvent?: (event: RolloutEvent) => void,
): Promise<Failure[]> {
  const failures = new Map<string, Failure>();
  const progress = new Map<string, Judgement>();
  for await (const event of events) {
    onEvent?.(event);
    const { id } = event.service;
    if (event.type === 'progress') progress.set(id, event.progress);
    if (event.type === 'failed') failures.set(id, { ...event, progress: progress.get(id) });
  }
  return services
    .flatMap(({ id }) => failures.get(id) ?? [])
    .toSorted((a, b) => Number(isConsequence(a)) - Number(isConsequence(b)));
}

/** One line for each service that did not converge, with the code of the first. */
export class RolloutError extends ClientError {
  readonly failures: readonly Failure[];

  constructor(failures: readonly Failure[]) {
    super(
      failures[0]?.error.code ?? 'failed',
      failures.map(({ error, isOld }) =>
        isOld ? `${error.message}; it was failing before this release too` : error.message,
      ),
    );
    this.failures = failures;
  }
}

/** The failure of a release, followed by what has become of it. */
export class ReleaseError extends ClientError {
  /** If the release stays because it may have changed the data, the line of the message that says what to do. */
  readonly advice: string | undefined;

  constructor(code: ClientErrorCode, lines: readonly string[], advice?: string) {
    super(code, lines);
    this.advice = advice;
  }
}

/** Marks the failures of the services that were already `failing`, and puts them last. */
export const withOldMarked = (
  failures: readonly Failure[],
  failing: readonly string[],
): Failure[] =>
  failures
    .map((each) => ({
      ...each,
      isOld: failing.includes(each.service.name) && causeOf(each) !== 'new-errors',
    }))
    .toSorted((a, b) => Number(a.isOld) - Number(b.isOld));

const isLate = ({ error, diagnosis }: Failure): boolean =>
  error.code === 'timeout' && diagnosis?.code !== 'update-stalled';

/** Whether the wait has ended too early for a verdict. What becomes of failed tasks may depend on the late services. */
export const isUndecided = (error: unknown): boolean =>
  error instanceof RolloutError &&
  error.failures.some(isLate) &&
  error.failures.every(
    (each) =>
      isLate(each) ||
      each.isOld ||
      (causeOf(each) === 'tasks' && each.error.code !== 'rolled-back'),
  );

/** A service that has ready tasks of the new version, or waits for another, is only slow. */
function causeOfTimeout({ progress }: Failure): string {
  if (progress === undefined || progress.ready > 0 || progress.waitsFor?.length) return 'other';
  return progress.startedTask === undefined ? 'tasks' : 'starting';
}

function causeOf(failure: Failure): string {
  const { service, diagnosis, isOld } = failure;
  if (isOld) return 'old-tasks';
  const code = diagnosis?.code;
  if (code === 'requests-failing') return 'visitors';
  const answered = service.baseline?.answered ?? [];
  if (code === 'route-errors' || (code === 'route-unreachable' && answered.length > 0))
    return answered.every(({ earlier }) => earlier) ? 'old-errors' : 'new-errors';
  if (isLate(failure)) return causeOfTimeout(failure);
  const isOwn =
    code !== 'dependency-failed' && code !== 'update-superseded' && code !== 'not-serving';
  return isOwn ? 'tasks' : 'other';
}

/** Empty if the error is no failure of the release, such as a refusal. releases.proto explains the causes. */
export function codedFailures(error: unknown): ReleaseFailure[] {
  if (error instanceof RolloutError)
    return error.failures.map((each) => ({ service: each.service.name, cause: causeOf(each) }));
  if (hasClientCode(error, 'timeout')) return [{ service: '', cause: 'other' }];
  if (!hasClientCode(error, 'failed')) return [];
  // A step is refused when another command has changed its service.
  return [{ service: '', cause: hasClientCode(error.cause, 'refused') ? 'other' : 'incomplete' }];
}
