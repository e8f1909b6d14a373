/** The leader's jobs for registries: renewing the logins that have a helper, and removing unused images on nodes. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { Credentials } from '../../../../shared/model/images/registries.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import type { RegistryLogin } from '../../../../shared/wire/gen/registries.ts';
import { type Job, type JobTerm, resultOf } from '../../../cluster/store/controller.ts';
import { allLogins, type LoginEntry, loginFor, putLogin } from './stored.ts';

/** Half the life of the shortest common tokens, Google's. */
const RENEW_MS = 30 * 60_000;
const RETRY_MS = 60_000;
const COLLECT_MS = 10 * 60_000;
const ALL_NODES = '';

/** The key is the ID of a login's secret. A login whose helper fails stays due and keeps its credentials. */
export function loginsController(
  { store, env, log }: JobTerm,
  runHelper: (login: RegistryLogin) => Promise<Credentials>,
): Job {
  const retryMs = new Map<string, number>();
  return {
    name: 'registry logins',
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      for (const { kind, object } of changes)
        if (kind === 'secret' && object.internal) enqueue(object.id);
    },
    *reconcile(id) {
      const entry = store.head(allLogins).find((each) => each.id === id);
      if (entry === undefined || entry.login.helper === '') return void retryMs.delete(id);
      const { login } = entry;
      const dueMs = Math.max(millisOf(login.updatedAt) + RENEW_MS, retryMs.get(id) ?? 0);
      if (env.nowMs() < dueMs) return dueMs;
      retryMs.set(id, env.nowMs() + RETRY_MS);
      let next: LoginEntry;
      try {
        const { username, password } = yield* resultOf(runHelper(login));
        const updatedAt = timestampOf(env.nowMs());
        next = { ...entry, password, login: { ...login, username, updatedAt, error: '' } };
      } catch (cause) {
        const error = whyOf(cause);
        if (error === login.error) return retryMs.get(id);
        log.warn({ registry: login.host, error }, 'cannot renew a registry login');
        next = { ...entry, login: { ...login, error } };
      }
      yield (tx) => {
        // The user may have logged out, or in again, while the helper ran.
        if (deepEqual(loginFor(tx, login.host), entry)) putLogin(tx, next);
      };
      return retryMs.get(id);
    },
  };
}

export type ImageNodes = {
  /** The IDs of the connected nodes that have pulled images. */
  readonly list: () => readonly string[];
  readonly collect: (nodeId: string) => Promise<void>;
};

/** The key is a node's ID. A node that fails is asked again in the next round. */
export const unusedImagesController = ({ env, log }: JobTerm, nodes: ImageNodes): Job => ({
  name: 'unused images',
  start: (enqueue) => enqueue(ALL_NODES, env.nowMs() + COLLECT_MS),
  onChanges: () => undefined,
  *reconcile(node, enqueue) {
    if (node === ALL_NODES) {
      for (const id of nodes.list()) enqueue(id);
      return env.nowMs() + COLLECT_MS;
    }
    try {
      yield* resultOf(nodes.collect(node));
    } catch (error) {
      log.info({ error, node }, 'cannot remove unused images on a node');
    }
    return undefined;
  },
});
