/** Bugs in the leases of automatic failover, planted to show that the simulation finds them. */
import type { Bug } from '../planted.ts';

const LEASES = 'src/main/workloads/volumes/leases';
const TABLE = `${LEASES}/core/lease-table.ts`;
const LEDGER = `${LEASES}/core/ledger.ts`;

export const FAILOVER_BUGS: Readonly<Record<string, Bug>> = {
  'lease-early-promotion': {
    what: 'a standby is promoted before its own last grant has ended',
    seed: 12,
    file: LEDGER,
    changes: [
      { right: 'Math.min(this.quietMs(recordId), ofStandby)', wrong: 'this.quietMs(recordId)' },
    ],
  },
  'lease-standby-forgets': {
    what: 'a restarted standby forgets that it may have granted a lease',
    seed: 74,
    file: TABLE,
    changes: [{ right: 'quietSinceMs: startedMs', wrong: 'quietSinceMs: 0' }],
  },
  'lease-leader-forgets': {
    what: 'a new leader ignores what the last one may have granted',
    seed: 9,
    file: LEDGER,
    changes: [{ right: 'this.#beganMs = nowMs();', wrong: 'this.#beganMs = 0;' }],
  },
  'lease-deposed-leader': {
    what: 'a deposed leader renews a lease',
    seed: 32,
    file: `${LEASES}/lease-board.ts`,
    changes: [{ right: 'await this.#options.confirmTerm();', wrong: '' }],
  },
  'lease-from-response': {
    what: 'a lease is counted from the response',
    seed: 25,
    file: TABLE,
    changes: [
      { right: 'isGranted ? endOf(entry, askedMs)', wrong: 'isGranted ? endOf(entry, nowMs)' },
    ],
  },
  'lease-one-standby': {
    what: 'one of several standbys renews a lease',
    seed: 63,
    file: TABLE,
    changes: [{ right: 'standbys.every(', wrong: 'standbys.some(' }],
  },
  'lease-armed-early': {
    what: 'a lease counts before its home enforces it',
    seed: 66,
    file: `${LEASES}/core/next-lease.ts`,
    changes: [{ right: 'report?.enforcedId === lease.id', wrong: 'true' }],
  },
};
