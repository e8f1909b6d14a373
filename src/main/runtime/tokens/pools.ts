/** The part of each pool of calls that tokens may use. The rest is reserved for the control socket (TOK20). */
import { Shares } from '../../../shared/host/peers/core/shares.ts';
import { CALL_POOLS } from '../../../shared/model/call-pools.ts';
import { ACCESS_LIMITS } from '../../../shared/model/tasks/task-access.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';

const TOKENS_SHARE = 3 / 4;

const POOLS: readonly (readonly [what: string, size: number, ...{ readonly path: string }[]])[] = [
  // The console's live views may use half of this pool, and read-only Docker sockets half of the next.
  ['watch streams', CALL_POOLS.watch / 2, SERVICES.Watch.Watch],
  ['event streams', CALL_POOLS.events / 2, SERVICES.Events.ListEvents],
  ['history streams', CALL_POOLS.history, SERVICES.Events.ReadHistory],
  ['problem streams', CALL_POOLS.problems, SERVICES.Problems.WatchProblems],
  ['log searches', CALL_POOLS.logSearches, SERVICES.StoredLogs.SearchLogs],
  ['requests for usage history', CALL_POOLS.usageHistory, SERVICES.Usage.GetUsageHistory],
  ['image pulls', CALL_POOLS.pulls, SERVICES.Registries.PullServiceImage],
  ['layer uploads', CALL_POOLS.uploads, SERVICES.ImageBlobs.Put],
  [
    'exec, cp and port-forward streams',
    ACCESS_LIMITS.callsPerNode,
    ...Object.values(SERVICES.TaskAccess),
  ],
];

export class TokenPools {
  readonly #byPath = new Map(
    POOLS.flatMap(([what, size, ...methods]) => {
      const pool = { what, shares: new Shares(size * TOKENS_SHARE) };
      return methods.map(({ path }) => [path, pool] as const);
    }),
  );

  /** Undefined for a call that has no pool. @throws RpcError ResourceExhausted */
  take({ id, name }: Pick<ApiToken, 'id' | 'name'>, path: string): Disposable | undefined {
    const pool = this.#byPath.get(path);
    if (pool === undefined) return undefined;
    const free = pool.shares.take(id);
    if (free !== undefined) return { [Symbol.dispose]: free };
    throw new RpcError(
      Code.RESOURCE_EXHAUSTED,
      `cannot open more ${pool.what}: token ${name} has ${pool.shares.count(id)}, which is its share of this manager's limit; close some, or try again later`,
    );
  }
}
