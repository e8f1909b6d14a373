/** The row of each service in a deploy: while it runs, and as the cluster has it at the end. */
import { differencesOf } from '../../../shared/client/deploy/plan/differences.ts';
import type { Change } from '../../../shared/client/deploy/steps.ts';
import type { ClientError } from '../../../shared/client/errors.ts';
import { withoutPause } from '../../../shared/client/rollout/rollout-failure.ts';
import type { RolloutEvent } from '../../../shared/client/rollout/rollout.ts';
import { specDigest } from '../../../shared/client/spec-digest.ts';
import type {
  DeployedService,
  DeployOutcome,
  ServiceOutcome,
} from '../../../shared/console/protocol.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { clipped } from './rows.ts';

export const emptyRow = (name: string): DeployedService => ({
  name,
  outcome: null,
  ready: 0,
  wanted: 0,
  reason: '',
  command: '',
  output: null,
});

export function outcomeOf({ code }: ClientError): DeployOutcome {
  if (code === 'interrupted') return 'cancelled';
  return code === 'rolled-back' || code === 'paused' || code === 'timeout' ? code : 'failed';
}

export function rowAfter(before: DeployedService, event: RolloutEvent): DeployedService {
  if (event.type === 'progress') {
    const { ready, wanted, problem } = event.progress;
    return { ...before, ready, wanted, reason: clipped(problem) };
  }
  if (event.type === 'task-failed') {
    const lines = event.output.lines.map((line) => clipped(line.replace(/\r?\n$/, '')));
    return {
      ...before,
      output: { task: event.task.name, lines, error: event.output.error ?? null },
    };
  }
  if (event.type === 'converged') {
    const { message = '', command = '' } = event.warning ?? {};
    return { ...before, outcome: 'deployed', reason: message, command };
  }
  const reason = clipped(event.error.message);
  // The service's previous spec may have failed too, so the result offers a release instead.
  const command = event.diagnosis?.code === 'update-paused' ? '' : (event.diagnosis?.command ?? '');
  return { ...before, outcome: outcomeOf(event.error), reason, command };
}

/** What is known of a service when a deploy has ended without success. */
export type Ending = {
  /** Undefined for a service that the files do not mention. */
  readonly change: Change | undefined;
  /** Its specs before the deploy and now. Undefined if it did not, or does not, exist. */
  readonly before: ServiceSpec | undefined;
  readonly now: ServiceSpec | undefined;
  /** The `specDigest` that the deploy has stored. Undefined if it did not get as far as waiting for the service. */
  readonly deployed: string | undefined;
};

function hasEarlierSpec({ change, before, now, deployed }: Ending): boolean {
  if (before === undefined || now === undefined) return false;
  const isSame = differencesOf(before, now).length === 0;
  if (deployed === undefined) return isSame;
  // The digest leaves out scaling and labels.
  if (deployed === specDigest(before)) return isSame && (change?.details?.length ?? 0) > 0;
  // An undo may keep a port's restriction.
  const hasEarlierTasks = specDigest({ ...now, endpoint: before.endpoint }) === specDigest(before);
  return specDigest(now) !== deployed && (isSame || hasEarlierTasks);
}

/** Undefined if the service has the deploy's spec, so that the outcome of its rollout stands. */
function fateOf(ending: Ending): ServiceOutcome | undefined {
  const { change, before, now, deployed } = ending;
  if (now === undefined)
    return before === undefined && deployed === undefined ? 'not-applied' : 'removed';
  if (change === undefined || change.action === 'unchanged') return 'unchanged';
  if (change.action === 'removed') return 'not-applied';
  if (hasEarlierSpec(ending)) return deployed === undefined ? 'not-applied' : 'rolled-back';
  return deployed === undefined || deployed === specDigest(now) ? undefined : 'superseded';
}

/** A row keeps the reason of its own failure. Its advice was for a version that may be gone. */
export function finalRow(row: DeployedService, ending: Ending): DeployedService {
  const fate = fateOf(ending);
  const hasFailed = row.outcome !== null && row.outcome !== 'deployed';
  if (fate === undefined) return { ...row, outcome: row.outcome ?? 'unverified' };
  if (fate === 'unchanged' && hasFailed) return row;
  return { ...row, outcome: fate, reason: hasFailed ? withoutPause(row.reason) : '', command: '' };
}
