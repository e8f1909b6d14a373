/** Paths in a container that get other data than they had. */
import { posix } from 'node:path';
import { deepEqual } from '../../kit/deep-equal.ts';
import { dataText, type DataUse, isNamedVolume, isWithin } from '../../model/data/data.ts';
import { isEngineNode } from '../../model/nodes/engines.ts';
import { isLocalVolume } from '../../model/data/volumes.ts';
import { declaringStackOf, DOCKER_LABEL } from '../../stack/labels.ts';
import type { Driver } from '../../wire/gen/types.ts';
import { type Facts, type Finding, newAmong, type Version, warning } from './facts.ts';
import { refusesEmptyVolume, type Update } from './update.ts';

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
function isRedefined(facts: Facts, spec: Version['spec'], { mount, key }: DataUse): boolean {
  if (mount === undefined || (isLocalVolume(mount) && declaringStackOf(mount) === undefined))
    return false;
  return facts.keysOfVolume(mount.source, spec)?.some((each) => each !== key) === true;
}

/** @param before the service itself, or the one that it replaces under another name */
export function* replaced(
  facts: Facts,
  before: Version | undefined,
  { name, spec, uses }: Version,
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
        ? isRedefined(facts, spec, use)
        : !namesakes.some((each) => deepEqual(driverOf(each), driverOf(use)))
    ) {
      const text =
        `the new driver or driver options of volume ${volume} do not apply on nodes that already ` +
        'have it: tasks there keep using the old data. Give the volume a new name';
      yield warning('replaced', name, use.name, text);
    } else if (
      old?.writes === true &&
      old.kind !== 'anonymous' &&
      old.kind !== 'file' &&
      placeOf(old, use.target) !== placeOf(use, use.target)
    ) {
      const source = use.kind === 'anonymous' ? 'an anonymous volume' : sourceText(use);
      const text = `service ${name} gets ${source} at ${use.target}. Its data stays in ${sourceText(old)}, and is not copied`;
      yield warning('replaced', name, old.name, text);
    }
  }
}

/**
 * Sent files whose changes the service no longer gets (BIND13).
 * @param after undefined if the service is removed
 */
export function* replacedFiles(
  { changedCopyOf }: Facts,
  before: Version,
  after?: Version,
): Iterable<Finding> {
  for (const { file, name, target, writes } of before.uses) {
    const place = file && writes ? changedCopyOf?.(before.spec, file) : undefined;
    if (file === undefined || place === undefined) continue;
    const isMounted = after?.uses.some((use) => use.file?.secretId === file.secretId) === true;
    if (isMounted && changedCopyOf?.(after.spec, file) !== undefined) continue;
    const text =
      `service ${before.name} has changed ${name}, and will no longer get those changes. ` +
      `The changed file stays at ${place}`;
    yield warning('replaced', before.name, target, text);
  }
}

export const isExternalOfStack = ({ annotations }: Version['spec'], { mount }: DataUse): boolean =>
  DOCKER_LABEL in annotations.labels &&
  mount !== undefined &&
  isLocalVolume(mount) &&
  declaringStackOf(mount) === undefined;

/** Compose refuses an external volume that does not exist. */
export function* missingExternal(update: Update): Iterable<Finding> {
  const { facts, before, after } = update;
  for (const use of newAmong(after.uses, before?.uses)) {
    const { name, scope } = use;
    if (
      !isExternalOfStack(after.spec, use) ||
      scope !== 'service' ||
      facts.keysOfVolume(name, after.spec)?.length !== 0
    )
      continue;
    // Docker Engine nodes do not report their volumes.
    if (facts.abilities().length === 0 || facts.nodes().some(isEngineNode)) continue;
    if (facts.volumes().some((each) => each.name === name && each.record !== undefined)) continue;
    const isConstrained = (after.spec.task.placement?.constraints.length ?? 0) > 0;
    const cause = `no node${isConstrained ? ' that meets the constraints' : ''} has the external volume ${name}`;
    if (refusesEmptyVolume(update)) {
      const text = `${cause}. Check its name and that its node is up, or run "docker volume create ${name}" on a node`;
      yield { ...warning('replaced', after.name, name, text), severity: 'refusal' };
    } else {
      const text = `${cause}, so service ${after.name} starts on an empty one. Check its name`;
      yield warning('replaced', after.name, name, text);
    }
  }
}
