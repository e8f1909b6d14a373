/** Paths in a container that get other data than they had. */
import { posix } from 'node:path';
import { deepEqual } from '../../kit/deep-equal.ts';
import { dataText, type DataUse, isNamedVolume, isWithin } from '../../model/data.ts';
import { isLocalVolume } from '../../model/volumes.ts';
import { declaringStackOf } from '../../stack/labels.ts';
import type { Driver } from '../../wire/gen/types.ts';
import { type Facts, type Finding, type Version, warning } from './facts.ts';

const volumeOf = ({ mount }: DataUse): string | undefined =>
  mount && isNamedVolume(mount) ? mount.source : undefined;

function driverOf({ mount }: DataUse): Driver {
  const { name = '', options = {} } = mount?.volumeOptions?.driverConfig ?? {};
  return { name: name || 'local', options };
}

const subpathOf = ({ mount }: DataUse): string => mount?.volumeOptions?.subpath ?? '';

const sourceText = (use: DataUse): string =>
  (subpathOf(use) && `${subpathOf(use)} in `) +
  (use.name.startsWith('/') ? `${use.name} of its node` : dataText(use));

/** What a path in the container leads to through this mount. */
export const placeOf = (use: DataUse, path: string): string =>
  posix.join(use.key, subpathOf(use), posix.relative(use.target, path));

/** Whether the mount defines a volume that a node already has with other data behind it, as after `stack rm`. */
function isRedefined(facts: Facts, { mount, key }: DataUse): boolean {
  if (mount === undefined || (isLocalVolume(mount) && declaringStackOf(mount) === undefined))
    return false;
  return facts.keysOfVolume(mount.source).some((each) => each !== key);
}

/** @param before the service itself, or the one that it replaces under another name */
export function* replaced(
  facts: Facts,
  before: Version | undefined,
  { name, uses }: Version,
): Iterable<Finding> {
  const earlier = before?.uses.toSorted((a, b) => b.target.length - a.target.length) ?? [];
  for (const use of uses) {
    const volume = volumeOf(use);
    const namesakes = earlier.filter((each) => volume !== undefined && volumeOf(each) === volume);
    const old = earlier.find(({ target }) =>
      use.writes ? isWithin(use.target, target) : target === use.target,
    );
    // An engine ignores the driver options of a mount whose volume exists.
    if (
      namesakes.length === 0
        ? isRedefined(facts, use)
        : !namesakes.some((each) => deepEqual(driverOf(each), driverOf(use)))
    ) {
      const text =
        `the new driver or driver options of volume ${volume} do not apply on nodes that already ` +
        'have it: tasks there keep using the old data. Give the volume a new name';
      yield warning('replaced', name, use.name, text);
    } else if (
      old?.writes === true &&
      old.kind !== 'anonymous' &&
      placeOf(old, use.target) !== placeOf(use, use.target)
    ) {
      const source = use.kind === 'anonymous' ? 'an anonymous volume' : sourceText(use);
      const text = `service ${name} gets ${source} at ${use.target}. Its data stays in ${sourceText(old)}, and is not copied`;
      yield warning('replaced', name, old.name, text);
    }
  }
}
