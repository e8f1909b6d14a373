/** Why a release has failed, as an error and in the coded form that decides about its rollback. */
import type { ReleaseFailure } from '../../wire/gen/releases.ts';
import { ClientError, hasClientCode } from '../errors.ts';
import type { RolloutEvent, RolloutTarget } from '../rollout.ts';

export type Failure = Extract<RolloutEvent, { type: 'failed' }>;

export const isConsequence = ({ diagnosis }: Failure): boolean =>
  diagnosis?.code === 'dependency-failed';

/** Reads a rollout to its end. Causes come before their consequences, and so decide the exit code. */
export async function failuresIn(
  events: AsyncIterable<RolloutEvent>,
  services: readonly RolloutTarget[],
  onEvent?: (event: RolloutEvent) => void,
): Promise<Failure[]> {
  const failures = new Map<string, Failure>();
  for await (const event of events) {
    onEvent?.(event);
    if (event.type === 'failed') failures.set(event.service.id, event);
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
      failures.map(({ error }) => error.message),
    );
    this.failures = failures;
  }
}

/** The failure of a release, followed by what has become of it. */
export class ReleaseError extends ClientError {}

function causeOf({ service, error, diagnosis }: Failure): string {
  const code = diagnosis?.code;
  if (code === 'requests-failing') return 'visitors';
  if (service.baseline && (code === 'route-errors' || code === 'route-unreachable'))
    return service.baseline.answered.every(({ earlier }) => earlier) ? 'old-errors' : 'new-errors';
  const isOwn =
    code !== 'dependency-failed' && code !== 'update-superseded' && code !== 'not-serving';
  return isOwn && error.code !== 'timeout' ? 'tasks' : 'other';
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
