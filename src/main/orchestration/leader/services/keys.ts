/** The keys of the services controller's work queue. Each names something to reconcile. */
import type { SlotKey } from './core/ledger.ts';

export type Subject =
  | { readonly kind: 'service'; readonly serviceId: string }
  | { readonly kind: 'rollout'; readonly serviceId: string }
  | { readonly kind: 'slot'; readonly serviceId: string }
  | { readonly kind: 'node'; readonly nodeId: string; readonly isBack: boolean }
  | { readonly kind: 'ports'; readonly serviceId: string }
  | { readonly kind: 'wait'; readonly serviceId: string };

const ROLLOUT = 'rollout ';
const NODE = 'node ';
const BACK = 'back ';
const PORTS = 'ports ';
const WAIT = 'wait ';

/** The key for reconciling all slots of a service. */
export const serviceKey = (serviceId: string): string => serviceId;
/** The key for advancing a service's update: which slots begin next, and the update status. */
export const rolloutKey = (serviceId: string): string => `${ROLLOUT}${serviceId}`;
export const slotKey = (serviceId: string, slot: SlotKey): string => `${serviceId}.${slot}`;
/** The key for reconciling the slots, of any service, that a change of a node affects. */
export const nodeKey = (nodeId: string): string => `${NODE}${nodeId}`;
/**
 * The key for a node that changed while it was unresponsive, and so may be back. Like `nodeKey`,
 * but it also reconciles the slots of all the node's tasks, whose replacements may now be
 * unnecessary.
 */
export const backKey = (nodeId: string): string => `${BACK}${nodeId}`;

/** The key for checking a service's dependencies. */
export const waitKey = (serviceId: string): string => `${WAIT}${serviceId}`;

/** The key for finding out which ports a service listens on. */
export const portsKey = (serviceId: string): string => `${PORTS}${serviceId}`;

/**
 * The key for checking the timeouts of `EarlyPlacement`, which places tasks before storing them.
 */
export const DRAFTS_KEY = 'drafts ';

export function subjectOf(key: string): Subject {
  if (key.startsWith(ROLLOUT)) return { kind: 'rollout', serviceId: key.slice(ROLLOUT.length) };
  if (key.startsWith(NODE)) return { kind: 'node', nodeId: key.slice(NODE.length), isBack: false };
  if (key.startsWith(BACK)) return { kind: 'node', nodeId: key.slice(BACK.length), isBack: true };
  if (key.startsWith(PORTS)) return { kind: 'ports', serviceId: key.slice(PORTS.length) };
  if (key.startsWith(WAIT)) return { kind: 'wait', serviceId: key.slice(WAIT.length) };
  const dot = key.indexOf('.');
  if (dot === -1) return { kind: 'service', serviceId: key };
  return { kind: 'slot', serviceId: key.slice(0, dot) };
}

/** The slot of a key: a number, or a node ID for a global service. */
export function slotOfKey(key: string, { isGlobal }: { readonly isGlobal: boolean }): SlotKey {
  const slot = key.slice(key.indexOf('.') + 1);
  return isGlobal ? slot : Number(slot);
}

/** Whether both keys name slots of the same service. */
export function canBatchSlots(key: string, other: string): boolean {
  const dot = key.indexOf('.');
  return dot !== -1 && other.startsWith(key.slice(0, dot + 1));
}
