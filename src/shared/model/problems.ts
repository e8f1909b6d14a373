/** The codes of `skein problems`. docs/problems.md explains each. */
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
  'job-failed',
  'mixed-images',
  'registry-login',
  'port-not-served',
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
  'files-replaced',
  'foreign-writer',
  'data-split',
  'node-down',
  'node-unreachable',
  'address',
  'disk-low',
  'clock',
  'log-store',
  'nftables',
  'docker-firewall',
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
  | 'node'
  | 'volume'
  | 'registry'
  | 'cluster'
  | 'alert'
  | 'dns'
  | 'certificate';

export const problemKey = (code: ProblemCode, kind: ProblemKind, objectId: string): string =>
  `${code}/${kind}/${objectId}`;
