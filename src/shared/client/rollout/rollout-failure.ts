/** The errors for services whose rollout did not succeed. */
import type { Service } from '../../wire/gen/objects.ts';
import type { ConvergenceOptions, Judgement } from './convergence.ts';
import { diagnoseUpdate } from '../diagnosis/diagnose-update.ts';
import { type Diagnosis, serviceObject, skeinCommand } from '../diagnosis/diagnosis.ts';
import { ClientError } from '../errors.ts';
import { specDigest } from '../spec-digest.ts';

/** Undefined if the service has converged. A service that is still waiting has timed out. */
export function failureOf(
  {
    name,
    awaitsCompletion,
    releaseWait,
  }: { readonly name: string } & Pick<ConvergenceOptions, 'awaitsCompletion' | 'releaseWait'>,
  judgement: Judgement,
): ClientError | undefined {
  const { outcome, ready, wanted, older, problem, diagnosis } = judgement;
  const cause = problem || (outcome === 'waiting' ? (judgement.awaited ?? '') : '');
  const because = cause === '' ? '' : `: ${cause}`;
  const kept = older === 0 ? '' : `, ${older} of the previous version still running`;
  const count = `${ready} of ${wanted} tasks are ready${kept}${because}`;
  if (outcome === 'converged') return undefined;
  if (diagnosis?.code === 'update-superseded') {
    return new ClientError('failed', `service ${name} is not running the deployed spec${because}`);
  }
  if (outcome === 'failed' && diagnosis?.code === 'route-unreachable') {
    return new ClientError('failed', `service ${name} runs, but does not respond${because}`);
  }
  if (
    outcome === 'failed' &&
    (diagnosis?.code === 'route-errors' || diagnosis?.code === 'requests-failing')
  ) {
    return new ClientError('failed', `service ${name} runs, but answers with errors${because}`);
  }
  if (outcome === 'failed' && diagnosis?.code === 'not-serving') {
    return new ClientError('failed', `service ${name} runs, but does not serve${because}`);
  }
  if (outcome === 'failed' && awaitsCompletion === true) {
    if (diagnosis?.code === 'task-stopped' && diagnosis.object.kind === 'service')
      return new ClientError('failed', `job ${name} has no result: ${diagnosis.message}`);
    return new ClientError('failed', `job ${name} has failed${because}`);
  }
  if (outcome === 'failed') {
    // One failure is enough in a release.
    const failing = releaseWait ? 'has failed' : 'keeps failing';
    const state = diagnosis?.code === 'dependency-failed' ? 'cannot start' : failing;
    return new ClientError('failed', `service ${name} ${state}, ${count}`);
  }
  if (outcome === 'paused') {
    return new ClientError('paused', `the update of service ${name} is paused${because}`);
  }
  if (outcome === 'stalled') {
    return new ClientError('timeout', `the update of service ${name} is stalled, ${count}`);
  }
  if (outcome === 'rolled-back') {
    return new ClientError('rolled-back', `service ${name} was rolled back${because}`);
  }
  return new ClientError('timeout', `service ${name} did not converge in time, ${count}`);
}

/** Rewords errors after their release was undone: a service's own update or rollback is then no longer paused. */
export const withoutPause = (text: string): string =>
  text.replaceAll(
    /^(the update of service \S+) is paused: (?:update|rollback) paused[^;\n]*/gm,
    '$1 has failed',
  );

/** A service that has converged to another spec than the deployed one, which has this digest, is no success. */
export function unlessSuperseded(
  judgement: Judgement,
  service: Service,
  digest: string | undefined,
): Judgement {
  if (judgement.outcome !== 'converged' || digest === undefined) return judgement;
  if (specDigest(service.spec) === digest) return judgement;
  const update = diagnoseUpdate(service);
  if (update?.code === 'update-rolled-back') {
    return { ...judgement, outcome: 'rolled-back', problem: update.message, diagnosis: update };
  }
  const object = serviceObject(service);
  const message = 'another deploy or update has changed it in the meantime';
  const command = skeinCommand('service', 'inspect', '--pretty', object.name);
  const diagnosis: Diagnosis = { code: 'update-superseded', object, message, command };
  return { ...judgement, outcome: 'failed', problem: message, diagnosis };
}

/**
 * The judgement of a service that waits for one that will not start.
 *
 * @param dependency its name, and that of the service that failed first, which may be the same
 */
export function blockedBy(
  judgement: Judgement,
  { id, name }: { readonly id: string; readonly name: string },
  dependency: { readonly name: string; readonly origin: string },
): Judgement {
  const { origin } = dependency;
  const isDirect = origin.toLowerCase() === dependency.name.toLowerCase();
  const message = isDirect
    ? `it waits for ${origin}, which has failed`
    : `it waits for ${dependency.name}, which cannot start because ${origin} has failed`;
  const diagnosis: Diagnosis = {
    code: 'dependency-failed',
    object: { kind: 'service', id, name },
    message,
    command: skeinCommand('service', 'ps', '--no-trunc', origin),
  };
  return { ...judgement, outcome: 'failed', problem: message, diagnosis, failedTask: undefined };
}
