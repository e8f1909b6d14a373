/** Holds a stack's lock, so that one deploy, rollback or removal runs at a time. */
import { randomUUID } from 'node:crypto';
import { whyOf } from '../../../kit/why.ts';
import { type LockAction, RELEASES } from '../../../model/services/releases.ts';
import { Code, RpcError, unless } from '../../../rpc/errors.ts';
import { timeText } from '../../../spec/message-json.ts';
import type { StackLockHolder } from '../../../wire/gen/releases.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { isGone } from '../../outage.ts';
import { type ResumeOptions, resuming } from './resume.ts';

const POLL_MS = 500;
const UNLOCK_MS = 5000;

export type LockOptions = Pick<ResumeOptions, 'onNote'> & {
  /** Used if the manager does not know who calls. */
  readonly author?: string;
  /** How long to wait for another holder. 0, the default, waits without a limit. */
  readonly timeoutMs?: number;
  /** For a lock that is no stack's: the name of the command that takes it. */
  readonly command?: string;
  /** Takes the lock from another holder. */
  readonly force?: boolean;
  /** Ends the wait for the lock, and aborts the lock's signal. */
  readonly signal?: AbortSignal;
  /** Called by a release just before it changes anything. */
  readonly onFirstChange?: (() => void) | undefined;
};

export type StackLock = Pick<LockOptions, 'onNote' | 'onFirstChange'> & {
  readonly stack: string;
  /** Undefined under a leader that has no locks and no releases. */
  readonly lockId: string | undefined;
  /** Aborted, with a ClientError, when the lock is lost or the command is interrupted. */
  readonly signal: AbortSignal;
  /** Renews the lock now. @throws the signal's reason if it is lost */
  readonly confirm: () => Promise<void>;
};

const holderText = (holder: StackLockHolder | undefined, { command }: LockOptions): string =>
  holder === undefined
    ? 'another command'
    : `the ${command ?? holder.action} that ${holder.author || 'another client'} started at ${timeText({ ...holder.since, nanos: 0 })}`;

type Request = { readonly stack: string; readonly lockId: string; readonly action: LockAction };

/** Resolves with false under a leader without locks. */
async function acquire(cluster: Cluster, request: Request, options: LockOptions): Promise<boolean> {
  const { releases, clock } = cluster;
  const { author = '', timeoutMs = 0, force = false, onNote } = options;
  const deadlineMs = timeoutMs > 0 ? clock.nowMs() + timeoutMs : Infinity;
  const ask = () => unless(Code.UNIMPLEMENTED, releases.LockStack({ ...request, author, force }));
  for (let reported = ''; ; await clock.sleep(POLL_MS)) {
    options.signal?.throwIfAborted();
    const answer = await resuming(cluster, ask, { onNote, isFirstCall: reported === '' });
    if (answer === undefined || answer.locked) return answer !== undefined;
    const holder = holderText(answer.holder, options);
    if (clock.nowMs() >= deadlineMs) {
      throw new ClientError(
        'timeout',
        `cannot lock stack ${request.stack}: ${holder} is still running; try again later, or use --break-lock`,
      );
    }
    const subject = options.command === undefined ? `Stack ${request.stack}` : 'The cluster';
    if (holder !== reported) onNote?.(`${subject} is locked; waiting for ${holder}`);
    reported = holder;
  }
}

/** @throws ClientError `timeout` if another client keeps the lock; or what `work` throws */
export async function withStackLock<T>(
  cluster: Cluster,
  { stack, action, ...options }: LockOptions & Omit<Request, 'lockId'>,
  work: (lock: StackLock) => Promise<T>,
): Promise<T> {
  const { releases } = cluster;
  const { onNote, onFirstChange } = options;
  const request = { stack, lockId: randomUUID(), action };
  const subject = options.command === undefined ? `stack ${stack}` : 'the cluster';
  const lost = new AbortController();
  const signal = options.signal ? AbortSignal.any([lost.signal, options.signal]) : lost.signal;
  const run = (lock: Pick<StackLock, 'lockId' | 'confirm'>): Promise<T> =>
    work({ ...request, signal, onNote, onFirstChange, ...lock }).catch((error: unknown) => {
      throw signal.aborted ? signal.reason : error;
    });
  if (!(await acquire(cluster, request, options)))
    return run({ lockId: undefined, confirm: () => Promise.resolve() });
  const confirm = async (): Promise<void> => {
    const answer = await unless(
      Code.UNIMPLEMENTED,
      releases.LockStack({ ...request, renew: true }),
    );
    if (answer?.locked === false) {
      lost.abort(
        new ClientError(
          'failed',
          `the ${options.command ?? action} of ${subject} has stopped: ${holderText(answer.holder, options)} has taken over its lock`,
        ),
      );
    }
    signal.throwIfAborted();
  };
  const onFailure = (error: unknown): void => {
    // After an outage, the next renewal shows whether the lock is still ours.
    if (!isGone(error)) lost.abort(error);
  };
  const timer = setInterval(() => void confirm().catch(onFailure), RELEASES.renewMs);
  try {
    return await run({ lockId: request.lockId, confirm });
  } finally {
    clearInterval(timer);
    const unlock = () => releases.UnlockStack(request, { timeoutMs: UNLOCK_MS });
    // One retry covers a leader change. Waiting longer is pointless, since the lock expires.
    await unlock()
      .catch((error: unknown) => (isGone(error) ? unlock() : Promise.reject(error)))
      .catch((error: unknown) => {
        if (!(error instanceof RpcError)) throw error;
        onNote?.(
          `Warning: ${subject} stays locked for up to ${RELEASES.lockMs / 1000} s: ${whyOf(error)}`,
        );
      });
  }
}
