/** Exec, copy and port forwarding between the main thread and the thread that has the task. */
import type { AccessKind } from '../model/tasks/task-access.ts';

export type AccessCalls = {
  /** `start` is an encoded `AccessStart`. The input is `AccessRequest`s, and the output `AccessResponse`s. */
  access(request: { readonly kind: AccessKind; readonly start: Uint8Array }): void;
};

/** The error of a call whose thread has ended, or is stopping. */
export const controllerStopped = (): Error => new Error('the controller thread stopped');
