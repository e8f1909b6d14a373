/** Logs when a node loses its managers, why, and when it has one again (NODE31). */
import { type NodeIdentity, REJOIN } from '../../cluster/ca/security-context.ts';
import type { Log } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';

/** A shorter gap, such as an election or a renewed session, is not logged. */
const QUIET_MS = 2000;

export const JOIN_AGAIN =
  'run "skein leave" on this host, then start the node with --join-addr and a current --join-token';

const WARNINGS = {
  unreachable: 'cannot reach a manager; running tasks are not stopped, retrying',
  removed: `this node was removed from the cluster or is unknown to it, and must join again: ${JOIN_AGAIN}`,
  untrusted:
    'cannot verify the manager: its root CA is not the one that this node trusts. If the root CA was rotated ' +
    `twice while this node was down, or the cluster was replaced, the node must join again: ${JOIN_AGAIN}`,
  expired:
    "this node's certificate has expired according to this host's clock. If the clock is right, the node " +
    `must join again: ${REJOIN}`,
  clock:
    "cannot connect to a manager: a certificate is not valid at the time on this host's clock. " +
    'Check the clocks of this host and the manager; retrying',
} as const;

type Cause = keyof typeof WARNINGS;

export type ConnectionLogOptions = {
  readonly log: Log;
  readonly nowMs: () => number;
  readonly identity: () => Pick<NodeIdentity, 'role' | 'notBeforeMs' | 'notAfterMs'>;
};

export class ConnectionLog {
  readonly #options: ConnectionLogOptions;
  /** Each cause is logged once in an outage. */
  readonly #logged = new Set<Cause>();
  #lostAtMs: number | undefined;

  constructor(options: ConnectionLogOptions) {
    this.#options = options;
  }

  /** The manager at this address has opened a session. */
  opened(address: string): void {
    if (this.#logged.size > 0) this.#options.log.info({ address }, 'connected to a manager again');
    this.#logged.clear();
    this.#lostAtMs = undefined;
  }

  /** A session has ended, or could not be opened. */
  failed(address: string, error: Error): void {
    const nowMs = this.#options.nowMs();
    this.#lostAtMs ??= nowMs;
    // The clock may have been set back.
    if (Math.abs(nowMs - this.#lostAtMs) < QUIET_MS) return;
    const reason = error.message;
    const cause = this.#causeOf(reason, nowMs);
    if (this.#logged.has(cause)) return;
    this.#logged.add(cause);
    const isAboutTime = cause === 'clock' || cause === 'expired';
    const clock = isAboutTime && { clock: new Date(nowMs).toISOString() };
    this.#options.log.warn({ address, reason, ...clock }, WARNINGS[cause]);
  }

  /** The texts are SwarmKit's, so they match under Docker's managers too. */
  #causeOf(reason: string, nowMs: number): Cause {
    const { role, notBeforeMs, notAfterMs } = this.#options.identity();
    if (/was removed from swarm|node not found/.test(reason)) return 'removed';
    // A manager renews its own expired certificate.
    if (nowMs > notAfterMs && role !== Role.MANAGER) return 'expired';
    if (nowMs < notBeforeMs || reason.includes('is not valid at')) return 'clock';
    return reason.includes('signed by unknown authority') ? 'untrusted' : 'unreachable';
  }
}
