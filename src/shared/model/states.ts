/**
 * Predicates on the states of tasks and nodes, for clients and the leader alike. Each name has one
 * meaning: a predicate that differs from these needs a name of its own.
 *
 * Whether a task serves is in tasks/task-condition.ts, and why a node is down in
 * nodes/node-status.ts.
 */
import type { Node } from '../wire/gen/objects.ts';
import { NodeSpecAvailability } from '../wire/gen/specs.ts';
import { NodeStatusState, RaftMemberStatusReachability, TaskState } from '../wire/gen/types.ts';

type Desired = { readonly desiredState: TaskState };
type Status = { readonly state: TaskState };
/** A stored task's row, a status, or a whole task. */
type Observed = Status | { readonly status: Status };

const stateOf = (task: Observed): TaskState => ('state' in task ? task.state : task.status.state);

/** Whether a task is meant to run, now or after a wait. */
export const isWanted = (task: Desired): boolean => task.desiredState <= TaskState.COMPLETE;

/** Like `isWanted`, but false for a job's task that was told to run: its desired state is COMPLETE. */
export const isWantedReplica = (task: Desired): boolean => task.desiredState <= TaskState.RUNNING;

/** Whether a task is not marked for removal. It may have ended. */
export const isKept = (task: Desired): boolean => task.desiredState < TaskState.REMOVE;

export const hasEnded = (task: Observed): boolean => stateOf(task) > TaskState.RUNNING;

export const hasFailed = (task: Observed): boolean =>
  stateOf(task) === TaskState.FAILED || stateOf(task) === TaskState.REJECTED;

/** Whether a task is wanted, and runs or is on its way to running. */
export const isLive = (task: Desired & Observed): boolean => isWanted(task) && !hasEnded(task);

export const isLiveReplica = (task: Desired & Observed): boolean =>
  isWantedReplica(task) && !hasEnded(task);

export const isReady = (node: Node): boolean => node.status.state === NodeStatusState.READY;

/** Whether it takes part in the raft group, which it does before its node is ready. */
export const isReachableManager = ({ managerStatus }: Node): boolean =>
  managerStatus?.reachability === RaftMemberStatusReachability.REACHABLE;

/** False for a node that was removed, unlike `isDead`. */
export const isDown = (node: Node | undefined): boolean =>
  node?.status.state === NodeStatusState.DOWN;

/** Whether a node is removed or down, so that the state of its tasks is unknown. */
export const isDead = (node: Node | undefined): boolean => node === undefined || isDown(node);

/** Unlike `isReady`, true also for a node that is UNKNOWN or DISCONNECTED. */
export const isAlive = (node: Node | undefined): node is Node => !isDead(node);

export const isDrained = (node: Node | undefined): boolean =>
  node?.spec.availability === NodeSpecAvailability.DRAIN;
