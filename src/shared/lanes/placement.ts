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
import type { GenericClaim, NodeFacts, Profile } from '../model/placement/profile.ts';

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
