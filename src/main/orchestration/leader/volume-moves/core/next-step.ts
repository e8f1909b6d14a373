/**
 * Decides the next step of a move, failover or restore. It depends only on the stored operation and
 * the nodes' reports, so a new leader continues where the last one stopped.
 */
import {
  type VolumeJobStatus,
  VolumeJobStatusState,
} from '../../../../../shared/wire/gen/volume_jobs.ts';
import {
  type VolumeOperation,
  VolumeOperationKind,
  VolumeOperationStep,
} from '../../../../../shared/wire/gen/volume_records.ts';

const { CHOOSING, COPYING, STOPPING, FINAL, SWAPPING } = VolumeOperationStep;
const { MOVE, FAILOVER } = VolumeOperationKind;
const { DONE, FAILED } = VolumeJobStatusState;

/** How long a node that is up may fail to report its jobs. */
export const SILENCE_MAX_MS = 60_000;
/** Retry delay for a job that must eventually succeed. */
export const REPEAT_MS = 15_000;

export type JobState = Pick<VolumeJobStatus, 'state' | 'error'> & { readonly sinceMs: number };

/** A node that takes part. */
export type Party = {
  readonly hostname: string;
  readonly state: 'up' | 'down' | 'removed';
  /** 0 while it reports. */
  readonly silentMs: number;
  /** Its job in the current step. */
  readonly job: JobState | undefined;
};

export type Facts = {
  readonly nowMs: number;
  /** Why the operation no longer applies to the record at all. */
  readonly voidBecause: string | undefined;
  /** Why it is no longer needed. */
  readonly needlessBecause: string | undefined;
  /** Undefined where no data is sent between nodes. */
  readonly source: Party | undefined;
  readonly target: Party;
  readonly isTargetDrained: boolean;
  readonly pull: JobState | undefined;
  /** Of a failover's copy, on the node that has it. */
  readonly check: JobState | undefined;
  /** Why that check has found the copy unusable. */
  readonly damage: string | undefined;
  /** Whether every task has been reported ended, or was told to end and is on a node that is down. */
  readonly haveTasksStopped: () => boolean;
};

export type Decision =
  | { readonly do: 'wait'; readonly untilMs?: number }
  | { readonly do: 'choose' }
  | { readonly do: 'commit' }
  | { readonly do: 'finish' }
  | { readonly do: 'advance'; readonly step: VolumeOperationStep }
  /** Stores why the step does not proceed. Before the commit that also withdraws its jobs. */
  | { readonly do: 'suspend'; readonly error: string }
  /** Lists the step's jobs under new ids. */
  | { readonly do: 'repeat' }
  | { readonly do: 'fail'; readonly error: string }
  /** Ends it without counting a failed attempt. */
  | { readonly do: 'call off'; readonly error: string };

type Operation = Pick<VolumeOperation, 'kind' | 'step' | 'error' | 'stack'>;

const WAIT: Decision = { do: 'wait' };

/** Why a node cannot do its part any more, if it cannot. */
export function absenceOf({ hostname, state, silentMs }: Party): string | undefined {
  if (state !== 'up') return `node ${hostname} ${state === 'down' ? 'is down' : 'was removed'}`;
  return silentMs >= SILENCE_MAX_MS ? `node ${hostname} has stopped reporting its work` : undefined;
}

/** The receiver's error comes first, since the sender usually fails because of it. */
export function failureOf(...parties: readonly (Party | undefined)[]): string | undefined {
  const party = parties.find((each) => each?.job?.state === FAILED);
  return party && `node ${party.hostname} reported: ${party.job?.error ?? ''}`;
}

export function nextStep(operation: Operation, facts: Facts): Decision {
  const { kind, step } = operation;
  const { voidBecause, needlessBecause, target } = facts;
  if (voidBecause !== undefined) return { do: 'call off', error: voidBecause };
  if (step === SWAPPING) return afterCommit(operation, facts);
  // A move whose tasks have stopped is nearly done.
  if (needlessBecause !== undefined && (kind === FAILOVER || step <= COPYING))
    return { do: 'call off', error: needlessBecause };
  if (step === CHOOSING) return { do: 'choose' };
  const absence = absenceOf(target);
  if (absence !== undefined) return { do: 'fail', error: absence };
  if (kind === MOVE && facts.isTargetDrained)
    return { do: 'fail', error: `node ${target.hostname} was drained` };
  return kind === MOVE ? inMove(operation, facts) : inRecovery(operation, facts);
}

function inMove({ step, error }: Operation, facts: Facts): Decision {
  const { source, target, pull } = facts;
  if (step === FINAL && target.job?.state === DONE) return { do: 'commit' };
  if (source === undefined) return { do: 'fail', error: 'it has no source' };
  const absence = absenceOf(source);
  if (absence !== undefined && source.state !== 'down') return { do: 'fail', error: absence };
  const failure = failureOf(target, source);
  // A transfer interrupted by the loss of its source resumes when the source returns.
  const isAway = source.state === 'down' || (source.silentMs > 0 && failure !== undefined);
  if (error !== '') return source.state === 'up' && source.silentMs === 0 ? { do: 'repeat' } : WAIT;
  if (isAway) return { do: 'suspend', error: `waiting for node ${source.hostname}` };
  if (step === STOPPING) return facts.haveTasksStopped() ? { do: 'advance', step: FINAL } : WAIT;
  if (pull?.state === FAILED)
    return { do: 'fail', error: `node ${target.hostname} cannot run the task: ${pull.error}` };
  if (target.job?.state !== DONE)
    return failure === undefined ? WAIT : { do: 'fail', error: failure };
  // Tasks stop only while both nodes can get their next jobs.
  const isReady = pull?.state === DONE && source.silentMs === 0 && target.silentMs === 0;
  return isReady ? { do: 'advance', step: STOPPING } : WAIT;
}

/** A failover or a restore. */
function inRecovery({ kind, step, stack }: Operation, facts: Facts): Decision {
  const { source, target, check, damage } = facts;
  // After the commit, the whole stack would wait for a node that may have died.
  if (step === STOPPING && stack !== '' && target.silentMs > 0) return WAIT;
  if (step === STOPPING) return facts.haveTasksStopped() ? { do: 'commit' } : WAIT;
  if (damage !== undefined) return { do: 'fail', error: damage };
  // The check also explains a transfer that has failed because the copy is gone.
  if (kind === FAILOVER && source !== undefined && check?.state !== DONE) {
    const error = absenceOf(source) ?? failureOf({ ...source, job: check });
    return error === undefined ? WAIT : { do: 'fail', error };
  }
  if (target.job?.state === DONE) return { do: 'advance', step: STOPPING };
  const error = (source && absenceOf(source)) ?? failureOf(target, source);
  return error === undefined ? WAIT : { do: 'fail', error };
}

/** There is no way back: the swap is repeated until it succeeds, or a user replaces the operation. */
function afterCommit({ error, stack }: Operation, { target, nowMs }: Facts): Decision {
  const { job } = target;
  if (job?.state === DONE) return { do: 'finish' };
  // A stack must not start without this volume.
  if (target.state === 'removed' && stack === '')
    return { do: 'call off', error: absenceOf(target) ?? '' };
  const problem = failureOf(target) ?? absenceOf(target);
  if (problem !== undefined && problem !== error) return { do: 'suspend', error: problem };
  if (job?.state !== FAILED) return WAIT;
  const untilMs = job.sinceMs + REPEAT_MS;
  return untilMs <= nowMs ? { do: 'repeat' } : { do: 'wait', untilMs };
}
