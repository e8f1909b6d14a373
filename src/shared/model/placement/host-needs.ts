/** What placement must know of a task's use of its host. */
import type { TaskSpec } from '../../wire/gen/specs.ts';
import { type HostAccess, hostAccessOf, usesHostAccess } from '../tasks/host-access.ts';
import { REFUSABLE, type Refusable, refusableIn } from './host-refusals.ts';
import { parseStoredImage } from '../images/stored-images.ts';

export type HostNeeds = {
  /** The kinds of access that the task uses, and that a node can forbid with `--refuse`. */
  readonly refusable: readonly Refusable[];
  /** Absent for a task that only adds capabilities or security options, which every engine supports. */
  readonly access?: HostAccess;
  /** Its image is stored on the managers, so the node must be able to fetch it from them. */
  readonly storedImage?: true;
  /** A port of its service is limited to an address, which only Skein nodes enforce. */
  readonly portAddress?: true;
};

/** Undefined for an ordinary task. */
export function hostNeedsOf({ runtime }: TaskSpec): HostNeeds | undefined {
  if (runtime?.case !== 'container') return undefined;
  const { labels } = runtime.value;
  const settings = refusableIn(runtime.value);
  const refusable = REFUSABLE.filter((what) => settings[what] !== undefined);
  const image = parseStoredImage(runtime.value.image) && ({ storedImage: true } as const);
  if (usesHostAccess(labels)) return { refusable, access: hostAccessOf(labels), ...image };
  return refusable.length === 0 && image === undefined ? undefined : { refusable, ...image };
}
