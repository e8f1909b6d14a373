/**
 * Messages between the main thread and the placement thread.
 *
 * Nodes, services, profiles, shapes and tasks are small integers that the main thread assigns; IDs
 * and specs stay there. A *profile* is a set of filters and preferences, sent once however many
 * services share it. A *shape* is one service at one spec version, with its profile; its tasks are
 * interchangeable and are placed together. Task lists are columns.
 *
 * A number is reused only after `turned` has acknowledged its removal, because until then a
 * response may still refer to it.
 */
import type { ConstraintSubject } from '../model/placement/constraints.ts';
import type { NetworkLimit, NetworkNode } from '../model/placement/network-limits.ts';
import type { Plugin } from '../model/nodes/plugins.ts';
import type { HostNeeds } from '../model/placement/host-needs.ts';

/** A reservation of a generic resource. */
export type GenericRequest = { readonly kind: string; readonly count: number };

/** What a node offers of one kind: a set of names, or, when `names` is empty, a number. */
export type GenericOffer = {
  readonly kind: string;
  readonly names: readonly string[];
  readonly count: number;
};

/** What a task holds of one kind: these names, or, when `names` is empty, a count. */
export type GenericClaim = GenericOffer;

export type Platform = { readonly os: string; readonly architecture: string };

/** What placement knows of a node. */
export type NodeFacts = {
  readonly subject: ConstraintSubject;
  /** READY and ACTIVE: it may be given new tasks. */
  readonly available: boolean;
  /** Present if only a drain keeps it from being available. */
  readonly isDrained?: true;
  /** False if the node reported no platform; it then fits no task that requires one. */
  readonly hasPlatform: boolean;
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericOffer[];
  /** Undefined if the node described no engine; it is then assumed to have every plugin. */
  readonly plugins: readonly Plugin[] | undefined;
  /** Absent for a node that runs no containers. */
  readonly network?: NetworkNode;
};

/** The filters and preferences of a task spec. */
export type Profile = {
  /** As the user wrote them. If one does not parse, all are ignored. */
  readonly constraints: readonly string[];
  readonly platforms: readonly Platform[];
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly generic: readonly GenericRequest[];
  /** The placement preferences, outermost first. */
  readonly preferences: readonly string[];
  /** Maximum active and leaving tasks of the service per node; 0 for no limit. */
  readonly replicasMax: number;
  /** Published host ports, each as `hostPort(protocol, port)`. */
  readonly hostPorts: readonly number[];
  /** Required plugins, of type `Volume`, `Network` or `Log`. */
  readonly plugins: readonly Plugin[];
  /** The required executor; '' for any. */
  readonly runtime: string;
  /** Ids of the only nodes that have the task's data; absent for any node. */
  readonly homes?: readonly string[];
  /** ID of the node that has data which the task would leave behind on any other. */
  readonly dataNode?: string;
  /** Present if the task may run on a home that is drained, because its data has yet to move. */
  readonly outlastsDrain?: true;
  readonly networkLimits?: readonly NetworkLimit[];
  /** Absent for a task that needs no devices or privileges. */
  readonly host?: HostNeeds;
};

/** One number for a protocol (0 TCP, 1 UDP, 2 SCTP) and a port. */
export function hostPort(protocol: number, port: number): number {
  return protocol * 65_536 + port;
}

export type ToPlacement =
  /** A node was added, or its facts changed. */
  | { readonly t: 'node'; readonly node: number; readonly facts: NodeFacts }
  /** A node was removed. Its tasks are removed by separate messages. */
  | { readonly t: 'nodeGone'; readonly node: number }
  | { readonly t: 'profile'; readonly profile: number; readonly facts: Profile }
  | { readonly t: 'profileGone'; readonly profile: number }
  /** Shapes, as three parallel columns. A task without a service has its own shape. */
  | {
      readonly t: 'shapes';
      readonly shapes: Int32Array;
      readonly services: Int32Array;
      readonly profiles: Int32Array;
    }
  /** No task of these shapes is left, and none will come. */
  | { readonly t: 'shapesGone'; readonly shapes: Int32Array }
  /** These tasks need a node. */
  | { readonly t: 'place'; readonly tasks: Int32Array; readonly shapes: Int32Array }
  /** These nodes could not start this waiting task's predecessors, the latest first. */
  | { readonly t: 'avoid'; readonly task: number; readonly nodes: Int32Array }
  /** These tasks have a preassigned node, which must be confirmed. */
  | {
      readonly t: 'confirm';
      readonly tasks: Int32Array;
      readonly shapes: Int32Array;
      readonly nodes: Int32Array;
    }
  /** These tasks are already assigned: before the thread started, or not by it. */
  | {
      readonly t: 'held';
      readonly tasks: Int32Array;
      readonly shapes: Int32Array;
      readonly nodes: Int32Array;
      /** 1 where the task is meant to run (desired state not above COMPLETE). */
      readonly active: Uint8Array;
      readonly claims: readonly TaskClaims[];
    }
  /** These active tasks are being replaced: they leave the spread, but still count against a replica limit. */
  | { readonly t: 'leaving'; readonly tasks: Int32Array }
  /** These leaving tasks are active again, because their replacements have ended. */
  | { readonly t: 'staying'; readonly tasks: Int32Array }
  /** These tasks are no longer meant to run; they keep what they hold until they are gone. */
  | { readonly t: 'inactive'; readonly tasks: Int32Array }
  /** These tasks failed or were rejected by their node, at this time; `gone` follows. */
  | { readonly t: 'failed'; readonly tasks: Int32Array; readonly atMs: number }
  /** These tasks have ended or were deleted: release their resources and stop placing them. */
  | { readonly t: 'gone'; readonly tasks: Int32Array }
  /** The store refused these decisions: undo them and requeue the tasks. */
  | { readonly t: 'refused'; readonly tasks: Int32Array }
  /** End of a batch: decide now. `turn` counts up. */
  | { readonly t: 'turn'; readonly turn: number };

/** Generic resources that one task holds. */
export type TaskClaims = { readonly task: number; readonly claims: readonly GenericClaim[] };

/** Why these tasks have no node: the text for their status. */
export type Explanation = { readonly tasks: Int32Array; readonly text: string };

export type FromPlacement =
  /** `tasks[i]` goes to `nodes[i]`; the claims are those of tasks that reserve generic resources. */
  | {
      readonly t: 'placed';
      readonly tasks: Int32Array;
      readonly nodes: Int32Array;
      readonly claims: readonly TaskClaims[];
    }
  | { readonly t: 'waiting'; readonly explanations: readonly Explanation[] }
  /** All messages up to this turn have been processed. */
  | { readonly t: 'turned'; readonly turn: number };
