/** The version of Skein that a node runs. */
import { factOf, FACTS, hasFact } from './facts.ts';
import type { Node } from '../../wire/gen/objects.ts';

/** For a build from before nodes reported their version. */
export const OLDER_VERSION = 'older';

/** Undefined for a Docker Engine, and for a node that has not registered. */
export function nodeVersion(node: Pick<Node, 'description'>): string | undefined {
  const reported = factOf(node, FACTS.version)?.slice(0, 64);
  if (reported !== undefined) return reported;
  return hasFact(node, FACTS.runtime) ? OLDER_VERSION : undefined;
}

const OLDEST_MINOR = 8;

/** The oldest version that runs beside this one. CONTRIBUTING.md says how to find the code that only it needs. */
export const OLDEST_VERSION: string = `0.${OLDEST_MINOR}`;

/** Whether it cannot run beside this one (UPG12). A Docker Engine has no version. */
export const isTooOld = (version = ''): boolean =>
  version === OLDER_VERSION || Number(/^0\.([1-9]\d*)\./.exec(version)?.[1]) < OLDEST_MINOR;

/** Follows "runs". */
export const tooOldText = (version = OLDER_VERSION): string =>
  `${version === OLDER_VERSION ? 'an early version of Skein' : `Skein ${version}`}, which is too old to work beside this version`;
