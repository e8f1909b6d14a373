/** The calls of `Tokens` about the managers' SSH servers. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type {
  ApiToken,
  ListSshManagersRequest,
  ListSshManagersResponse,
  ReportSshHostRequest,
} from '../../../shared/wire/gen/tokens.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { keyIn, keyText } from '../../cluster/ssh/authorized-key.ts';
import { SSH_HOSTS, sshHostId, sshHostOf, staysManager } from '../../cluster/ssh/stored.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { storePublicKey, validKeys } from './stored.ts';

export function listSshManagers(
  view: View,
  { nodeIds }: ListSshManagersRequest,
  nowMs: number,
): ListSshManagersResponse {
  const managers = [...view.nodes.all()].filter(staysManager).map((node) => ({
    nodeId: node.id,
    hostname: node.description?.hostname ?? '',
    addr: node.status.addr,
    isDown: node.status.state === NodeStatusState.DOWN,
    host: sshHostOf(view, node.id),
  }));
  return {
    managers: managers.toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : 1)),
    workerIds: nodeIds.filter((id) => view.nodes.get(id) && !staysManager(view.nodes.get(id))),
    tokens: validKeys(view, nowMs).map(({ token }) => token),
    isTokenCaller: false,
  };
}

/** Only an admin learns of other tokens. A stack's token without a key may not list nodes, and needs no address. */
export function seenBy(token: ApiToken, list: ListSshManagersResponse): ListSshManagersResponse {
  if (token.role === 'admin' && token.stack === '') return { ...list, isTokenCaller: true };
  if (token.sshKey === '' && token.stack !== '')
    return { managers: [], workerIds: [], tokens: [], isTokenCaller: true };
  const own = (names: readonly string[]): string[] => names.filter((name) => name === token.name);
  const managers = list.managers.map(({ host, ...manager }) => ({
    ...manager,
    host: host && {
      ...host,
      accepted: own(host.accepted),
      unknownKeys: own(host.unknownKeys),
      unlimitedKeys: own(host.unlimitedKeys),
    },
  }));
  return { ...list, managers, tokens: own(list.tokens), isTokenCaller: true };
}

/** A report without an address removes the record. */
export function storeSshHost(tx: Transaction, { host, foundKeys }: ReportSshHostRequest): void {
  for (const key of foundKeys.flatMap((text) => keyIn(text) ?? []))
    storePublicKey(tx, key.fingerprint, keyText(key));
  const isKept = (nodeId: string): boolean =>
    staysManager(tx.nodes.get(nodeId)) && (nodeId !== host.nodeId || host.address !== '');
  for (const { id, value } of SSH_HOSTS.all(tx))
    if (!isKept(value.nodeId)) SSH_HOSTS.remove(tx, id);
  if (!isKept(host.nodeId)) return;
  const stored = sshHostOf(tx, host.nodeId);
  if (stored === undefined) SSH_HOSTS.create(tx, sshHostId(host.nodeId), host);
  else if (!deepEqual(stored, host)) SSH_HOSTS.update(tx, sshHostId(host.nodeId), host);
}
