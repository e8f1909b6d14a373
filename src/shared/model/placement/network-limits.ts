/** Which nodes may get a task, given where its networks already have tasks. */
import { RUNTIME_DEFAULT } from '../nodes/plugins.ts';
import type { Node } from '../../wire/gen/objects.ts';
import { isEngineNode, tunnelAddress, wireGuardKey } from '../nodes/engines.ts';
import { factOf, FACTS, hasFact } from '../nodes/facts.ts';

/** How a node takes part in overlay networks. A plain worker has no WireGuard. */
export type NetworkNode = {
  readonly kind: 'engine' | 'plain-worker' | 'wireguard-worker';
  readonly host: string;
};

/** Nodes that cannot get a task because of where one of its networks has tasks. */
export type NetworkLimit = {
  readonly rule: 'kind' | 'encryption';
  readonly refuses: readonly NetworkNode['kind'][];
  readonly exceptHosts: readonly string[];
  /** For the task's status. */
  readonly cause: string;
};

/** Undefined for a node that runs no containers, whose tasks are on no network. */
export function networkNodeOf(node: Node): NetworkNode | undefined {
  if (isEngineNode(node)) return { kind: 'engine', host: node.id };
  if (!hasFact(node, FACTS.runtime, RUNTIME_DEFAULT)) return undefined;
  const canEncrypt = wireGuardKey(node) !== undefined && tunnelAddress(node) !== undefined;
  const host = factOf(node, FACTS.host) ?? node.id;
  return { kind: canEncrypt ? 'wireguard-worker' : 'plain-worker', host };
}

export const isRefusedBy = (
  { refuses, exceptHosts }: NetworkLimit,
  node: NetworkNode | undefined,
): boolean => node !== undefined && refuses.includes(node.kind) && !exceptHosts.includes(node.host);

/** @param users the nodes that have tasks on the network */
export function kindLimit(
  network: string,
  users: readonly NetworkNode[],
): NetworkLimit | undefined {
  const engines = users.filter(({ kind }) => kind === 'engine').length;
  if (users.length === 0 || (engines > 0 && engines < users.length)) return undefined;
  const isOnEngines = engines > 0;
  return {
    rule: 'kind',
    refuses: isOnEngines ? ['plain-worker', 'wireguard-worker'] : ['engine'],
    exceptHosts: [],
    cause: `network ${network} is on ${isOnEngines ? 'Docker Engines' : 'Skein workers'}`,
  };
}

/** An encrypted network gains a host only if that host and all its other hosts have WireGuard. */
export function encryptionLimit(
  network: string,
  users: readonly (NetworkNode & { readonly hostname: string })[],
): NetworkLimit | undefined {
  const workers = users.filter(({ kind }) => kind !== 'engine');
  if (workers.length === 0) return undefined;
  const plain = workers.find(({ kind }) => kind === 'plain-worker');
  if (plain === undefined) {
    const cause = `encrypted network ${network} needs WireGuard on each of its hosts`;
    return { rule: 'encryption', refuses: ['plain-worker'], exceptHosts: [], cause };
  }
  return {
    rule: 'encryption',
    refuses: ['plain-worker', 'wireguard-worker'],
    exceptHosts: [...new Set(workers.map(({ host }) => host))].toSorted(),
    cause: `encrypted network ${network} cannot leave node ${plain.hostname} without WireGuard there`,
  };
}
