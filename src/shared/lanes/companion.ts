/**
 * Messages of the companion's thread, which connects to a Docker Engine's containers for managers and other nodes.
 *
 * A new thread receives `identity`, `revoked` and every open task again.
 */
import type { CallMessage, ReplyMessage } from './calls.ts';
import type { IdentityMessage } from './common.ts';

export type CompanionThreadData = {
  readonly engineSocket: string;
  /** Where it accepts routing mesh connections. */
  readonly listen: { readonly host: string; readonly port: number };
  /** Where the volumes thread accepts transfers. */
  readonly transferSocket?: string | undefined;
};

/** A healthy task with published ports or routes. */
export type PublishedTask = {
  readonly taskId: string;
  readonly serviceId: string;
  readonly ports: readonly { readonly target: number; readonly protocol: number }[];
  /** The ports that HTTP routes name. */
  readonly routed: readonly number[];
};

export type ToCompanion =
  | IdentityMessage
  | { readonly t: 'revoked'; readonly nodeIds: readonly string[] }
  /** Sent again when the task's routed ports change. */
  | { readonly t: 'open'; readonly task: PublishedTask }
  /** The task gets no new connections. */
  | { readonly t: 'close'; readonly taskId: string }
  /** Of `AccessCalls`. */
  | CallMessage;

export type FromCompanion =
  /** The port is 0 if the thread cannot listen. */
  { readonly t: 'listening'; readonly port: number } | ReplyMessage;
