/**
 * Transfers leadership to the most suitable member.
 *
 * The core aborts a transfer after one election timeout, so it is retried until it succeeds or
 * times out.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** Entries that a member may lag by and still count as caught up. */
const LAG_ALIKE = 100;

/** Another member, as the leader sees it. */
export type Candidate = {
  readonly raftId: bigint;
  /** Entries that it is not known to have stored. */
  readonly lag: number;
  /** Since when it has been continuously reachable; undefined if it is unreachable. */
  readonly reachedSinceMs: number | undefined;
};

/** The most caught-up reachable member; ties go to the one reachable for longest. */
export function successor(candidates: readonly Candidate[]): bigint | undefined {
  const lagOf = ({ lag }: Candidate): number => (lag <= LAG_ALIKE ? 0 : lag);
  const [best] = candidates
    .filter(({ reachedSinceMs }) => reachedSinceMs !== undefined)
    .toSorted((a, b) => lagOf(a) - lagOf(b) || (a.reachedSinceMs ?? 0) - (b.reachedSinceMs ?? 0));
  return best?.raftId;
}

export type Handover = {
  readonly leading: () => boolean;
  readonly candidates: () => readonly Candidate[];
  readonly transfer: (to: bigint) => void;
  /** The interval for checking whether this member still leads. */
  readonly pollMs: number;
  /** Timeout of one attempt. */
  readonly attemptMs: number;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
};

/**
 * Resolves when this member no longer leads.
 * @throws Error if no member took over in time; the signal's reason
 */
export async function handOver(handover: Handover): Promise<void> {
  const { leading, candidates, transfer, pollMs, attemptMs, timeoutMs, signal } = handover;
  const beganMs = performance.now();
  let againAtMs = beganMs;
  while (leading()) {
    const nowMs = performance.now();
    if (nowMs - beganMs > timeoutMs) throw new Error('leadership transfer timed out');
    if (nowMs >= againAtMs) {
      const to = successor(candidates());
      if (to === undefined) throw new Error('failed to get longest-active member');
      transfer(to);
      againAtMs = nowMs + attemptMs;
    }
    await sleep(pollMs, undefined, { signal });
  }
}
