/** The codes of `skein problems`. docs/operate/problems.md explains each. */
export const PROBLEM_CODES = [
  'unplaced',
  'no-address',
  'image',
  'image-missing',
  'image-copies',
  'rejected',
  'crashing',
  'out-of-memory',
  'unhealthy',
  'waiting',
  'stopped',
  'update-paused',
  'rolled-back',
  'release-failed',
  'job-failed',
  'migration-missing',
  'mixed-images',
  'registry-login',
  'port-not-served',
  'port-blocked',
  'port-exposed',
  'port-closed',
  'port-at-limit',
  'listener-closed',
  'route-unreachable',
  'route-errors',
  'route-access',
  'maintenance',
  'overloaded',
  'backup-failed',
  'backup-overdue',
  'backup-missing',
  'backup-partial',
  'backup-empty',
  'backup-hook',
  'backup-read-only',
  'after-restore',
  'drill-failed',
  'drill-overdue',
  'copy-missing',
  'copy-partial',
  'copy-failed',
  'copy-overdue',
  'standby-unusable',
  'failover-unready',
  'failover-blocked',
  'failover-pending',
  'failed-over',
  'fenced',
  'move-failed',
  'move-stuck',
  'volume-unconfirmed',
  'volume-diverged',
  'volume-unreadable',
  'data-left-behind',
  'data-lost',
  'sqlite-wal',
  'files-replaced',
  'foreign-writer',
  'data-split',
  'group-apart',
  'node-down',
  'node-unreachable',
  'disk-copy',
  'address',
  'traffic',
  'disk-low',
  'pool-fault',
  'pool-low',
  'pool-unreserved',
  'pool-orphans',
  'clock',
  'log-store',
  'connection-table',
  'watchdog',
  'nftables',
  'docker-firewall',
  'forward-blocked',
  'resolver',
  'network-route',
  'network-split',
  'plain-tunnels',
  'wireguard',
  'program',
  'mixed-versions',
  'quorum',
  'certificate',
  'route-certificate',
  'dns-records',
  'dns-provider',
  'alert-failing',
  'ssh-keys',
] as const;

export type ProblemCode = (typeof PROBLEM_CODES)[number];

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

const NODE_OUTAGES: ReadonlySet<string> = new Set<ProblemCode>(['node-down', 'quorum']);
const PAST_RELEASES: ReadonlySet<string> = new Set<ProblemCode>(['rolled-back', 'release-failed']);

type Ranked = { readonly code: string; readonly kind: string };

/** A service's `node-down` is only a consequence. */
export const isNodeOutage = ({ code, kind }: Ranked): boolean =>
  NODE_OUTAGES.has(code) && kind !== 'service';

function rankOf(problem: Ranked): number {
  if (isNodeOutage(problem)) return 0;
  return PAST_RELEASES.has(problem.code) ? 2 : 1;
}

/** The order of problems in lists and alerts: outages of nodes first, and failed releases last (PRB25). */
export const outagesFirst = (a: Ranked, b: Ranked): number => rankOf(a) - rankOf(b);

/** Whether a problem's code says that a task has started and then failed. */
export const isCrash = (code: string): boolean =>
  code === 'crashing' || code === 'unhealthy' || code === 'out-of-memory';
