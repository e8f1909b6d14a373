/** The volumes with the figures of their captures, which only the leader has. */
import { RpcError } from '../../../../shared/rpc/errors.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import { volumePolicies } from '../../../workloads/volumes/stored.ts';
import { ask } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';

/** Empty if no leader answers. The callers only add these figures to reports that need no leader. */
export async function capturedVolumes(
  context: Pick<ProblemsContext, 'call'> & { readonly store: Pick<Store, 'view'> },
): Promise<readonly NamedVolume[]> {
  const policies = context.store.view((view) => volumePolicies.all(view));
  if (!policies.some(({ value }) => value.settings?.copies ?? value.settings?.backup)) return [];
  try {
    return (await ask(context, SERVICES.Volumes.ListNamedVolumes, {})).volumes;
  } catch (error) {
    if (error instanceof RpcError) return [];
    throw error;
  }
}
