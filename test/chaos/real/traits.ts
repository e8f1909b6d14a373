/** What a seed chooses about the shop and its hosts for its whole run, and the shop's timing. */

/** The host has a volume pool. `pooled` is about connection pools. */
const VOLUME_POOLS = ['btrfs-h1', 'btrfs-h2', 'btrfs-h3'] as const;

export const TRAITS = [
  'slow-start',
  'long-check',
  'pooled',
  'registry',
  'distant',
  'one-manager',
  'db-on-worker',
  'standby-on-manager',
  ...VOLUME_POOLS,
] as const;
export type Trait = (typeof TRAITS)[number];

export const isTrait = (text: string): text is Trait => TRAITS.some((trait) => trait === text);

export const hasVolumePool = (traits: readonly Trait[], host: string): boolean =>
  traits.some((trait) => trait === `btrfs-${host}`);

/** The production guide's `every: 1m`, scaled in time. */
export const COPY_EVERY_MS = 20_000;

/** How long the database recovers after a crash. The slow start outlasts a copy interval and three failed checks. */
export const recoveryMsOf = (traits: readonly Trait[]): number =>
  traits.includes('slow-start') ? 40_000 : 0;

export const healthCheckOf = (traits: readonly Trait[]): { intervalMs: number; retries: number } =>
  traits.includes('long-check')
    ? { intervalMs: COPY_EVERY_MS, retries: 2 }
    : { intervalMs: 5000, retries: 3 };
