/** Paths in a container that get other data than they had. */
import { deepEqual } from '../../kit/deep-equal.ts';
import { dataText, type DataUse, isNamedVolume } from '../../model/data.ts';
import type { Driver } from '../../wire/gen/types.ts';
import { type Finding, type Version, warning } from './facts.ts';

const volumeOf = ({ mount }: DataUse): string | undefined =>
  mount && isNamedVolume(mount) ? mount.source : undefined;

function driverOf({ mount }: DataUse): Driver {
  const { name = '', options = {} } = mount?.volumeOptions?.driverConfig ?? {};
  return { name: name || 'local', options };
}

const sourceText = (use: DataUse): string =>
  use.name.startsWith('/') ? `${use.name} of its node` : dataText(use);

/** @param before the service itself, or the one that it replaces under another name */
export function* replaced(before: Version, { name, uses }: Version): Iterable<Finding> {
  for (const use of uses) {
    const volume = volumeOf(use);
    const namesakes = before.uses.filter(
      (each) => volume !== undefined && volumeOf(each) === volume,
    );
    const old = before.uses.find(({ target, writes }) => writes && target === use.target);
    // An engine ignores the driver options of a mount whose volume exists.
    if (
      namesakes.length > 0 &&
      !namesakes.some((each) => deepEqual(driverOf(each), driverOf(use)))
    ) {
      const text =
        `the new driver or driver options of volume ${volume} do not apply on nodes that already ` +
        'have it: tasks there keep using the old data. Give the volume a new name';
      yield warning('replaced', name, use.name, text);
    } else if (old !== undefined && old.kind !== 'anonymous' && old.key !== use.key) {
      const source = use.kind === 'anonymous' ? 'an anonymous volume' : sourceText(use);
      const text = `service ${name} gets ${source} at ${use.target}. Its data stays in ${sourceText(old)}, and is not copied`;
      yield warning('replaced', name, old.name, text);
    }
  }
}
