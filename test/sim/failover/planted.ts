/** Bugs in the leases of automatic failover, planted to show that the simulation finds them. */
import type { Bug } from '../planted.ts';

const LEASES = 'src/main/workloads/volumes/leases';
const TABLE = `${LEASES}/core/lease-table.ts`;
const BOARD = `${LEASES}/lease-board.ts`;
const LEDGER = `${LEASES}/core/ledger.ts`;

export const FAILOVER_BUGS: Readonly<Record<string, Bug>> = {
  'lease-early-promotion': {
    what: 'a standby is promoted before its own last grant has ended',
    seed: 8,
    file: LEDGER,
    changes: [
      { right: 'Math.min(this.quietMs(recordId), ofStandby)', wrong: 'this.quietMs(recordId)' },
    ],
  },
  'lease-standby-forgets': {
    what: 'a restarted standby forgets that it may have granted a lease',
    seed: 153,
    file: TABLE,
    changes: [{ right: 'quietSinceMs: startedMs', wrong: 'quietSinceMs: 0' }],
  },
  'lease-leader-forgets': {
    what: 'a new leader ignores what the last one may have granted',
    seed: 4,
    file: LEDGER,
    changes: [{ right: 'this.#beganMs = nowMs();', wrong: 'this.#beganMs = 0;' }],
  },
  'lease-deposed-leader': {
    what: 'a deposed leader renews a lease',
    seed: 1,
    file: BOARD,
    changes: [{ right: 'await this.#options.confirmTerm();\n    if (', wrong: 'if (' }],
  },
  'lease-from-response': {
    what: 'a lease is counted from the response',
    seed: 86,
    file: TABLE,
    changes: [
      { right: 'isGranted ? endOf(entry, askedMs)', wrong: 'isGranted ? endOf(entry, nowMs)' },
    ],
  },
  'lease-one-standby': {
    what: 'one of several standbys renews a lease',
    seed: 38,
    file: TABLE,
    changes: [{ right: 'standbys.every(', wrong: 'standbys.some(' }],
  },
  'lease-armed-early': {
    what: 'a lease counts before its home enforces it',
    seed: 32,
    file: `${LEASES}/core/next-lease.ts`,
    changes: [{ right: 'report?.enforcedId === lease.id', wrong: 'true' }],
  },
  'lease-needs-daemon': {
    what: 'only a daemon renews a lease, as in version 0.8',
    seed: 1,
    file: BOARD,
    changes: [{ right: 'if (offers.length === 0) return;', wrong: 'return;' }],
  },
  'lease-deposed-offer': {
    what: "a deposed leader accepts a traffic process's offer",
    seed: 236,
    file: BOARD,
    changes: [{ right: 'await this.#options.confirmTerm();\n    const', wrong: 'const' }],
  },
  'lease-offer-forgotten': {
    what: 'the wait for a failover ignores an offer whose acceptance was not confirmed',
    seed: 57,
    file: LEDGER,
    changes: [{ right: 'this.#entryOf(recordId).grantedMs = this.#nowMs();', wrong: '' }],
  },
};
