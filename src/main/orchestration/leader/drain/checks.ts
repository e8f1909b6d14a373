/**
 * Answers what happens if a node is taken out (DRN1).
 *
 * Many rules decide where a task may run, and a second set that predicts them would soon disagree. So the leader
 * drains the node in a transaction, asks the rules themselves where each volume and task would go, and discards the
 * transaction. Nothing is proposed, and nothing else sees it, because a transaction is synchronous.
 */
import type { Env } from '../../../../shared/kit/env.ts';
import type { PathState } from '../../../../shared/model/data/host-paths.ts';
import type {
  DrainEffects,
  GetDrainEffectsRequest,
} from '../../../../shared/wire/gen/consequences.ts';
import type { Store, Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { Log } from '../../../log.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import type { Context, VolumeWork } from '../volume-moves/context.ts';
import { drainRefusals } from '../volume-moves/drain-room.ts';
import { drainEffects } from './effects.ts';

type Parts = {
  readonly store: Store;
  readonly env: Env;
  readonly log: Log;
  readonly inventory: VolumeInventory;
  readonly work: () => VolumeWork;
};

class Discarded extends Error {
  readonly effects: DrainEffects;

  constructor(effects: DrainEffects) {
    super('the transaction was a dry run');
    this.effects = effects;
  }
}

const dryRun = (store: Store, run: (tx: Transaction) => DrainEffects): Promise<DrainEffects> =>
  store
    .update((tx) => {
      throw new Discarded(run(tx));
    })
    .catch((error: unknown) => {
      if (error instanceof Discarded) return error.effects;
      throw error;
    });

/** The leader's part of the `Consequences` service. */
export function drainChecks({ store, env, log, inventory, work }: Parts) {
  const contextOf = (view: View): Context => ({
    ...work(),
    view,
    env,
    log,
    hasWaited: () => false,
  });

  /** Only a run shows which bind sources matter, so it is repeated once the nodes have been asked for them. */
  async function effects(request: GetDrainEffectsRequest): Promise<DrainEffects> {
    const findings = new Map<string, ReadonlyMap<string, PathState>>();
    for (;;) {
      const missing = new Set<string>();
      const known = (path: string) => {
        if (!findings.has(path)) missing.add(path);
        return findings.get(path);
      };
      const paths = inventory.paths && { known };
      const result = await dryRun(store, (tx) =>
        drainEffects({ ...contextOf(tx), tx, inventory, paths }, request),
      );
      if (missing.size === 0) return result;
      const examined = await inventory.paths?.examine([...missing]);
      for (const path of missing) findings.set(path, examined?.get(path) ?? new Map());
    }
  }

  return {
    drainEffects: effects,
    drainRefusals: (view: View, nodeId: string) => drainRefusals(contextOf(view), nodeId),
  };
}
