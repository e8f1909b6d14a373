/** Brings back a worker whose certificate has expired, as the same node (SET120). */
import type { Cluster, Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { hasKey } from '../../cluster/ca/returning.ts';
import { realEnv } from '../../env.ts';
import { CommandError } from '../command-error.ts';
import { type Facts, STATE_DIR } from './facts.ts';
import type { Host } from './host-network.ts';
import { type HostSetup, isReadyAs } from './host-setup.ts';
import { readUnit } from './node-addresses.ts';
import { restartToJoin, workingJoinAddress } from './redirect.ts';

/** A manager's certificate needs no token. The host's clock counts too, because this machine's may be behind. */
export function isExpiredWorker({ identity, certificate, nowMs }: Facts): boolean {
  if (identity?.role !== 'worker' || certificate === undefined) return false;
  return certificate.validToDate.getTime() < Math.max(realEnv.nowMs(), nowMs);
}

export const mustRejoin = (facts: Facts, node: Node): boolean =>
  !isReadyAs(node, 'worker') && isExpiredWorker(facts);

/** With any other key than its last one, the host would join as a second node, without its volumes (SET121). */
export const isReplaced = ({ certificate }: Facts, node: Node): boolean =>
  certificate === undefined || !hasKey(node, certificate.publicKey);

/** `skein leave` would need a node that starts. */
export const ADD_AS_NEW = `To add it as a new node, stop its unit, move ${STATE_DIR} away, and run this command again`;

export const REPLACED =
  'its certificate has expired, and the cluster has recorded another one, as after a restore from a snapshot. ' +
  ADD_AS_NEW;

export type Rejoining = {
  readonly host: Host;
  readonly facts: Facts;
  readonly node: Node;
  readonly cluster: Cluster;
  /** The leader's address. */
  readonly address: string;
};

/** Restarts the node with a join token, and keeps its other options. @throws CommandError, before any change */
export async function rejoin(setup: HostSetup, rejoining: Rejoining): Promise<void> {
  const { host, facts, node, cluster, address } = rejoining;
  const heading = `cannot bring back ${setup.address.text}:`;
  if (isReplaced(facts, node)) throw new CommandError(`${heading} ${REPLACED}`);
  // It may have been promoted while it was down.
  const role = node.role === NodeRole.MANAGER ? 'manager' : 'worker';
  const unit = await readUnit(host, facts);
  if (unit === undefined) {
    throw new CommandError(
      `${heading} its certificate has expired, and systemd does not start it with a plain, one-line SKEIN_OPTIONS; restart it yourself with the --join-addr and --join-token that "skein cluster token ${role}" prints`,
    );
  }
  await restartToJoin(setup, unit, 'to renew its expired certificate', {
    address: await workingJoinAddress(host, unit, address),
    token: cluster.rootCa.joinTokens[role],
  });
}
