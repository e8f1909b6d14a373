/** Records that tokens have expired, so that a clock that is set back does not make them valid again (TOK76). */
import { hostMs } from '../../../shared/kit/env.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { isExpired } from '../../../shared/model/tokens.ts';
import type { Job, JobTerm } from '../../cluster/store/controller.ts';
import { recordExpiry, tokenWithId } from './stored.ts';

const POLL_MS = 60_000;
/** A day. It is counted in polls, because the clock is in doubt. */
const DOUBT_POLLS = 1440;

/** The key is the ID of a secret. A clock that has jumped past an expiry may be wrong, so it is not believed at once. */
export function tokenExpiry({ store, env }: JobTerm): Job {
  const polls = new Map<string, number>();
  return {
    name: 'token expiry',
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      for (const { kind, object } of changes)
        if (kind === 'secret' && object.internal) enqueue(object.id);
    },
    *reconcile(id) {
      const count = polls.get(id) ?? 0;
      polls.delete(id);
      const token = store.head((view) => tokenWithId(view, id));
      if (token?.expiresAt === undefined || token.hasExpired) return undefined;
      const leftMs = millisOf(token.expiresAt) - hostMs(env);
      if (!isExpired(token, hostMs(env))) return env.nowMs() + Math.min(leftMs, POLL_MS);
      if (Math.abs(leftMs) > 2 * POLL_MS && count < DOUBT_POLLS) {
        polls.set(id, count + 1);
        return env.nowMs() + POLL_MS;
      }
      yield (tx) => recordExpiry(tx, id);
      return undefined;
    },
  };
}
