/**
 * How the mesh or edge thread of a new traffic process replaces that of the old one:
 *
 * 1. The successor starts with `isSuccessor`, and is sent the whole state. It reports and answers as usual, but
 *    leaves the old thread's sockets to that thread.
 * 2. On `takeOver` it accepts on the old thread's sockets too, and reports `serving`. The threads pass the sockets
 *    between themselves. Until the next step, the successor can be ended without closing a port.
 * 3. On `retire` the old thread stops accepting. It reports `drained` when its last connection has closed.
 *
 * A retired thread answers `drain` and `finish`, and follows `gone` and `targets`. When its lane ends, it resets the
 * connections that are left, and leaves the host's rules alone.
 */

/** Part of a thread's data. Without it, the thread neither offers nor takes sockets. */
export type HandoverData = {
  /** A private directory, the same for all of a node's traffic processes. Threads keep `*.listeners` sockets there. */
  readonly directory: string;
  /** Whether the thread waits for `takeOver`. The old thread need not exist. */
  readonly isSuccessor: boolean;
};

export type ToHandover =
  /** The whole state has been sent, including the `bridge` calls. Each is answered with `serving`, by any thread. */
  { readonly t: 'takeOver' } | { readonly t: 'retire' };

export type FromHandover =
  /** The thread has tried to open every listener that it was sent before `takeOver`. */
  { readonly t: 'serving' } | { readonly t: 'drained' };
