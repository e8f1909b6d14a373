/** The codes of `skein problems`, and how each is treated. docs/reference/problem-codes.md explains them. */

/** What a problem means for the condition of its service. */
export type ProblemEffect = 'fails-routes' | 'degrades' | 'none';

export type ProblemClass = {
  /** Decides an alert's delay. A loss has already happened, so there is nothing to wait for. */
  readonly urgency: 'urgent' | 'ordinary' | 'loss';
  /** A down node or dependency can cause it. Never set it for a loss, an open port, a backup or a certificate. */
  readonly canBeSymptom: boolean;
  /** It can be the reason why its service is down. */
  readonly canBeCause: boolean;
  readonly effect: ProblemEffect;
  /** Its place in lists and alerts. */
  readonly rank: 'first' | 'middle' | 'last';
  /** A failed deploy can leave it behind while the previous release serves. */
  readonly isOfDeploy: boolean;
};

const ORDINARY: ProblemClass = {
  urgency: 'ordinary',
  canBeSymptom: false,
  canBeCause: true,
  effect: 'degrades',
  rank: 'middle',
  isOfDeploy: false,
};
const SYMPTOM: ProblemClass = { ...ORDINARY, canBeSymptom: true };
const URGENT: ProblemClass = { ...SYMPTOM, urgency: 'urgent' };
/** The service runs in spite of it. */
const STANDING: ProblemClass = { ...ORDINARY, canBeCause: false };
const LOSS: ProblemClass = { ...STANDING, urgency: 'loss' };

const CLASSES = {
  unplaced: SYMPTOM,
  'no-address': SYMPTOM,
  image: ORDINARY,
  'image-missing': ORDINARY,
  'image-copies': SYMPTOM,
  rejected: ORDINARY,
  crashing: URGENT,
  'out-of-memory': URGENT,
  unhealthy: URGENT,
  waiting: SYMPTOM,
  stopped: SYMPTOM,
  'not-ready': { ...SYMPTOM, effect: 'none' },
  'update-paused': SYMPTOM,
  'rolled-back': { ...STANDING, effect: 'none', rank: 'last', isOfDeploy: true },
  'release-failed': { ...ORDINARY, rank: 'last', isOfDeploy: true },
  'job-failed': { ...ORDINARY, isOfDeploy: true },
  'migration-missing': ORDINARY,
  'mixed-images': STANDING,
  'registry-login': ORDINARY,
  'port-not-served': SYMPTOM,
  'port-blocked': ORDINARY,
  'port-exposed': STANDING,
  'port-closed': SYMPTOM,
  'port-at-limit': SYMPTOM,
  'listener-closed': SYMPTOM,
  'route-unreachable': { ...SYMPTOM, effect: 'fails-routes' },
  'route-errors': { ...URGENT, effect: 'fails-routes' },
  'route-access': { ...SYMPTOM, effect: 'fails-routes' },
  maintenance: { ...STANDING, effect: 'none' },
  overloaded: SYMPTOM,
  'backup-failed': ORDINARY,
  'backup-overdue': ORDINARY,
  'backup-missing': ORDINARY,
  'backup-partial': STANDING,
  'backup-empty': ORDINARY,
  'backup-hook': ORDINARY,
  'backup-read-only': ORDINARY,
  'unknown-backup': ORDINARY,
  'after-restore': ORDINARY,
  'drill-failed': ORDINARY,
  'drill-overdue': ORDINARY,
  'copy-missing': ORDINARY,
  'copy-partial': STANDING,
  'copy-failed': SYMPTOM,
  'copy-overdue': SYMPTOM,
  'unknown-copy': ORDINARY,
  'standby-unusable': SYMPTOM,
  'standby-stale': STANDING,
  'failover-unready': SYMPTOM,
  'failover-blocked': ORDINARY,
  'failover-pending': SYMPTOM,
  'failed-over': LOSS,
  fenced: ORDINARY,
  'move-failed': ORDINARY,
  'move-stuck': SYMPTOM,
  'volume-unconfirmed': ORDINARY,
  'volume-diverged': ORDINARY,
  'volume-unreadable': ORDINARY,
  'data-left-behind': LOSS,
  'data-lost': LOSS,
  'sqlite-wal': STANDING,
  'files-replaced': LOSS,
  'foreign-writer': STANDING,
  'data-split': STANDING,
  'group-apart': STANDING,
  'node-down': { ...SYMPTOM, rank: 'first' },
  'node-unreachable': SYMPTOM,
  'disk-copy': ORDINARY,
  address: SYMPTOM,
  traffic: SYMPTOM,
  'disk-low': SYMPTOM,
  'pool-fault': ORDINARY,
  'pool-low': SYMPTOM,
  'pool-unreserved': ORDINARY,
  'pool-orphans': ORDINARY,
  clock: SYMPTOM,
  'log-store': SYMPTOM,
  'connection-table': SYMPTOM,
  watchdog: ORDINARY,
  nftables: SYMPTOM,
  'docker-firewall': SYMPTOM,
  'forward-blocked': SYMPTOM,
  resolver: SYMPTOM,
  'network-route': SYMPTOM,
  'network-split': ORDINARY,
  'plain-tunnels': ORDINARY,
  wireguard: ORDINARY,
  program: SYMPTOM,
  'old-version': ORDINARY,
  'mixed-versions': ORDINARY,
  'patch-unfinished': STANDING,
  quorum: { ...SYMPTOM, rank: 'first' },
  certificate: ORDINARY,
  'route-certificate': ORDINARY,
  'dns-records': ORDINARY,
  'dns-provider': ORDINARY,
  'alert-failing': ORDINARY,
  'ssh-keys': SYMPTOM,
} satisfies Record<string, ProblemClass>;

export type ProblemCode = keyof typeof CLASSES;

const isProblemCode = (code: string): code is ProblemCode => Object.hasOwn(CLASSES, code);

export const PROBLEM_CODES: readonly ProblemCode[] = Object.keys(CLASSES).filter(isProblemCode);

/** A newer manager may report a code that this version does not know. */
export const classOf = (code: string): ProblemClass =>
  isProblemCode(code) ? CLASSES[code] : ORDINARY;

export type ProblemKind =
  | 'service'
  | 'stack'
  | 'node'
  | 'volume'
  | 'registry'
  | 'cluster'
  | 'alert'
  | 'dns'
  | 'certificate';

export const problemKey = (code: ProblemCode, kind: ProblemKind, objectId: string): string =>
  `${code}/${kind}/${objectId}`;

const RANKS = { first: 0, middle: 1, last: 2 } as const;

type Ranked = { readonly code: string; readonly kind: string };

function rankOf({ code, kind }: Ranked): number {
  const { rank } = classOf(code);
  // A service's `node-down` is only a consequence.
  return RANKS[rank === 'first' && kind === 'service' ? 'middle' : rank];
}

/** The order of problems in lists and alerts: outages of nodes first, and failed releases last (PRB25). */
export const outagesFirst = (a: Ranked, b: Ranked): number => rankOf(a) - rankOf(b);

/** Whether a problem's code says that a task has started and then failed. */
export const isCrash = (code: string): boolean =>
  code === 'crashing' || code === 'unhealthy' || code === 'out-of-memory';
