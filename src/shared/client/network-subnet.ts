/** Waits for the subnet that the leader gives a network after its creation. */
import type { Network } from '../wire/gen/objects.ts';
import type { Cluster } from './cluster.ts';
import { resuming } from './deploy/apply/resume.ts';
import { ClientError } from './errors.ts';

const POLL_MS = 100;
const POLLS_MAX = 150;

/** @throws ClientError if the network gets none */
export async function requireSubnet(cluster: Cluster, { id, spec }: Network): Promise<void> {
  const read = () => cluster.control.GetNetwork({ networkId: id });
  for (let poll = 0; poll < POLLS_MAX; poll += 1) {
    const { network } = await resuming(cluster, read, {});
    if (network?.driverState !== undefined) return;
    await cluster.clock.sleep(POLL_MS);
  }
  throw new ClientError(
    'refused',
    `network ${spec.annotations.name} was created, but has no subnet: the address pool is probably exhausted. ` +
      'Remove an unused network, or remove this one and create it with --subnet',
  );
}
