/** The leader's job that finishes the check of a release whose client has gone (RLS13). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { RELEASES } from '../../../shared/model/services/releases.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Job, JobTerm } from '../../cluster/store/controller.ts';
import { isLeaders, liveLock } from './locks.ts';
import { CHECK, LOCK, stackKey } from './stored.ts';
import type { takeOver } from './take-over.ts';

const KEY = 'checks';
const RETRY_MS = 2000;

/** Loads the client library when it is first needed. */
export type LoadClient = () => Promise<{
  readonly takeOver: typeof takeOver;
  readonly connect: (author: string, beforeCall: () => void) => Cluster;
}>;

export function releaseJudge(term: JobTerm, load: LoadClient): Job {
  const { store, env, log, signal } = term;
  /** The stacks that are being judged, or wait for another attempt. */
  const busyUntilMs = new Map<string, number>();
  let ledSinceMs: number | undefined;

  /** When a stack's lock expires. A new leader waits a whole lock period, because clients could not renew during the election. */
  const freeAtMs = (stack: string): number =>
    store.head((view) => {
      const lock = LOCK.get(view, stackKey(stack));
      if (lock === undefined || isLeaders(lock)) return 0;
      const renewedMs = millisOf(liveLock(view, stack, env.nowMs())?.renewedAt);
      return Math.max(renewedMs, ledSinceMs ?? 0) + RELEASES.lockMs;
    });

  async function judge(stack: string): Promise<void> {
    busyUntilMs.set(stack, Infinity);
    try {
      const loaded = await load();
      await loaded.takeOver(term, stack, loaded.connect);
      busyUntilMs.delete(stack);
    } catch (error) {
      busyUntilMs.set(stack, env.nowMs() + RETRY_MS);
      if (!signal.aborted) log.warn({ stack, error }, 'cannot check a release; retrying');
    }
  }

  return {
    name: 'release checks',
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      if (changes.some(({ kind, object }) => kind === 'secret' && object.internal)) enqueue(KEY);
    },
    *reconcile() {
      ledSinceMs ??= env.nowMs();
      const stacks = store.head((view) => CHECK.all(view)).map(({ stack }) => stack);
      let nextMs = env.nowMs() + RETRY_MS;
      for (const stack of stacks) {
        const atMs = Math.max(freeAtMs(stack), busyUntilMs.get(stack) ?? 0);
        if (atMs > env.nowMs()) nextMs = Math.min(nextMs, atMs);
        else void judge(stack);
        yield;
      }
      return stacks.length === 0 ? undefined : nextMs;
    },
  };
}
