/** Asks a manager of any version, or a Docker Engine, which features it implements. */
import { UNANNOUNCED_FEATURES } from '../../../shared/model/features.ts';
import type { ManagerFeatures } from '../../../shared/wire/gen/operations.ts';
import type { CallOptions } from '../../../shared/rpc/service.ts';
import type { Channel } from '../rpc/client.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';

export type Support = Pick<ManagerFeatures, 'engine' | 'features'>;

/**
 * Managers that announce nothing are recognised by the calls that they implement. None of these calls
 * is relayed, so the result describes the manager that was asked, with or without a leader.
 *
 * @throws RpcError when the manager does not respond
 */
export async function askFeatures(channel: Channel, call: CallOptions): Promise<Support> {
  const { ListFeatures, FindManagers } = channel.service('Operations');
  const [own] = (await unless(Code.UNIMPLEMENTED, ListFeatures({}, call)))?.managers ?? [];
  if (own !== undefined) return { engine: false, features: own.features };
  if ((await unless(Code.UNIMPLEMENTED, FindManagers({}, call))) !== undefined) {
    return { engine: false, features: UNANNOUNCED_FEATURES };
  }
  const { Check } = channel.service('Health');
  const skein = await unless(Code.NOT_FOUND, Check({ service: 'Skein' }, call));
  return { engine: skein === undefined, features: [] };
}
