/**
 * The status messages that the leader writes for nodes. They are stored, and the next leader reads a node's grace
 * period from them, so a released text must not change.
 */
import { millisOf } from '../time.ts';
import type { Node } from '../../wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../wire/gen/specs.ts';
import { NodeStatusState } from '../../wire/gen/types.ts';
import { OUTAGE_PREFIXES } from './engine-outage.ts';

export const NODE_MESSAGE = {
  leaderChange: 'Node moved to "unknown" state due to leadership change in cluster',
  missing: 'heartbeat failure for node in "unknown" state',
  lost: 'heartbeat failure',
  departed: 'node has left',
  leaving: 'node is currently trying to find new manager',
  restarting: 'restarting; its tasks are kept for one minute',
  notRestarted: 'stopped and did not start again within one minute',
  hostShutdown: 'host was shut down',
  heldWithMost:
    'heartbeat failure; most nodes became unreachable together, so its tasks are kept ' +
    '(for 5 minutes if other nodes can run them; drain the node to move them now)',
  heldAlone:
    'heartbeat failure; unreachable, and its tasks are kept until another node can run them',
  awaitsOthers: 'reconnected; takes new tasks once the other nodes are back, in 20 seconds at most',
} as const;

/** Why a node's process stops while its tasks are left running. */
export type StopReason = 'restart' | 'hostShutdown';

const { DOWN, READY, DISCONNECTED } = NodeStatusState;

const isDownWith = (...messages: readonly string[]) => {
  const known = new Set(messages);
  return (node: Node | undefined): boolean =>
    node?.status.state === DOWN && known.has(node.status.message);
};

/** Whether a node is down, but its tasks are not to be replaced yet. */
export const isHeld = isDownWith(NODE_MESSAGE.heldWithMost, NODE_MESSAGE.heldAlone);

/** Whether a node was given up only because it is silent: its tasks may well be running. */
export const isTimedOut = isDownWith(
  NODE_MESSAGE.lost,
  NODE_MESSAGE.missing,
  NODE_MESSAGE.notRestarted,
);

/** Whether a node was given up because it, its Docker Engine or its disk does not respond. Its containers may still run. */
export const isUnresponsive = (node: Node | undefined): boolean =>
  isTimedOut(node) ||
  (node?.status.state === DOWN &&
    Object.values(OUTAGE_PREFIXES).some((prefix) => node.status.message.startsWith(prefix)));

/** Containers outlive their daemon and a Docker Engine that hangs, but are of no use without their disk. */
export const mayStillRunTasks = (node: Node): boolean =>
  isHeld(node) || (isUnresponsive(node) && !node.status.message.startsWith(OUTAGE_PREFIXES.disk));

/** Whether a node is down and may reconnect at any time, unlike one that has left. */
export const isAbsent = (node: Node): boolean =>
  isHeld(node) || isTimedOut(node) || node.status.message === NODE_MESSAGE.hostShutdown;

/** Whether a node is down and its tasks are not kept for it. */
export const isGivenUp = (node: Node): boolean => node.status.state === DOWN && !isHeld(node);

/** A host that was shut down cleanly is probably rebooting. */
const REBOOT_MS = 5 * 60_000;
/** Enough for a virtual machine to come back from a crash. */
const CRASH_MS = 60_000;

/** Until when tasks wait for a node that is down, if it may have data that nobody has reported. */
export const awaitedUntilMs = ({ meta, status }: Node): number =>
  millisOf(meta.updatedAt) + (status.message === NODE_MESSAGE.hostShutdown ? REBOOT_MS : CRASH_MS);

export const isRestarting = (node: Node | undefined): boolean =>
  node?.status.state === DISCONNECTED && node.status.message === NODE_MESSAGE.restarting;

/** Whether a node has yet to reconnect to a new leader, and is not given up. */
export const isReconnecting = ({ status }: Node): boolean =>
  status.state === NodeStatusState.UNKNOWN && status.message === NODE_MESSAGE.leaderChange;

/** Whether a node is back before most others, and must not attract all waiting tasks. */
export const awaitsOthers = ({ status }: Node): boolean =>
  status.state === READY && status.message === NODE_MESSAGE.awaitsOthers;

/** Whether a node is ready, and drained. */
export const isOnlyDrained = (node: Node | undefined): boolean =>
  node?.status.state === READY && node.spec.availability === NodeSpecAvailability.DRAIN;

/** Whether a node may be given new tasks. */
export function isAvailable(node: Node): boolean {
  return (
    node.status.state === NodeStatusState.READY &&
    !awaitsOthers(node) &&
    node.spec.availability === NodeSpecAvailability.ACTIVE
  );
}
