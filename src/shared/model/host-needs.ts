/** What placement must know of a task's use of its host. */
import type { TaskSpec } from '../wire/gen/specs.ts';
import { type HostAccess, hostAccessOf, usesHostAccess } from './host-access.ts';
import { REFUSABLE, type Refusable, refusableIn } from './host-refusals.ts';

export type HostNeeds = {
  /** A node that refuses one of these does not fit. */
  readonly refusable: readonly Refusable[];
  /** Absent for a task that only adds capabilities or security options, which every engine supports. */
  readonly access?: HostAccess;
};

/** Undefined for an ordinary task. */
export function hostNeedsOf({ runtime }: TaskSpec): HostNeeds | undefined {
  if (runtime?.case !== 'container') return undefined;
  const { labels } = runtime.value;
  const settings = refusableIn(runtime.value);
  const refusable = REFUSABLE.filter((what) => settings[what] !== undefined);
  if (usesHostAccess(labels)) return { refusable, access: hostAccessOf(labels) };
  return refusable.length === 0 ? undefined : { refusable };
}
