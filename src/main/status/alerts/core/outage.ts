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
