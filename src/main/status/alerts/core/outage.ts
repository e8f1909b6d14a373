/** An outage is an entry of alerts only. It tells what the listed problems mean for visitors. */
import type { Problem, SiteOutage } from '../../../../shared/wire/gen/problems.ts';

export const OUTAGE = 'outage';

/** Of a stack, or of a service without one. `causedBy` is the key of its root cause. */
export type Outage = Problem & {
  /** The routes and published ports that are affected. */
  readonly addresses: readonly string[];
  /** What happens next, in words. */
  readonly next: string;
  /** As `skein problems` and the console get it, with each address and service. */
  readonly site: SiteOutage;
};

export const isOutage = ({ code }: { readonly code: string }): boolean => code === OUTAGE;

/** An outage's `reason` in JSON. */
export function reasonOf({ services }: SiteOutage, cause: Problem | undefined): string {
  const names = services.map(({ name }) => name);
  const what = names.length === 1 ? `service ${names[0]} is` : `services ${names.join(', ')} are`;
  const why = cause && `. Cause: ${cause.code} (${cause.kind} ${cause.name}): ${cause.reason}`;
  return `${what} down${why ?? ''}`;
}

/** A recent automatic failover of one volume. */
export type Failover = {
  /** Of its problem. */
  readonly key: string;
  readonly stack: string;
  readonly volume: string;
  readonly title: string;
  /** Host names. */
  readonly from: string;
  readonly to: string;
  /** The key of the old node's `node-down`. */
  readonly fromKey: string;
  readonly atMs: number;
  /** The later writes are lost. */
  readonly dataMs: number;
  /** What else its problem reports, such as a newer backup. Mostly empty. */
  readonly note: string;
  /** The outages and addresses of the services that need the volume. */
  readonly outageKeys: readonly string[];
  readonly addresses: readonly string[];
  /** The services that those addresses need, and that wait for no other volume. */
  readonly freed: readonly string[];
};
