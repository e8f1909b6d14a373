/**
 * On one host, a mount of a directory also shows the directories inside it that other services mount. Each of those
 * is a volume of its own here, so it is mounted inside the outer one (REM14).
 */
import { statSync } from 'node:fs';
import { join, posix, relative, sep } from 'node:path';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import { bindKey, type RelativeBinds } from '../../../shared/stack/outside.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../shared/wire/gen/types.ts';
import { type BindSource, type BindUse, isWithin, isWriter, normalTarget } from './bind-sources.ts';
import { isCovered } from './sent-files.ts';
import type { StoredBinds } from './stored-binds.ts';

type Binds = { readonly services: readonly ServiceSpec[]; readonly relativeBinds: RelativeBinds };
type Nested = { readonly use: BindUse; readonly outer: BindSource; readonly below: string };

const nameOf = ({ outer, below }: Nested): string => `${outer.name}/${below}`;

function isFile(path: string): boolean {
  try {
    return !statSync(path).isDirectory();
  } catch {
    // It is missing, or the plan says later why it cannot be read.
    return false;
  }
}

/** They stay when the inner directory's services are removed, or are not part of this deploy. */
function keptIn(outer: BindSource, stored: StoredBinds): readonly Nested[] {
  return outer.uses.flatMap((use) =>
    stored.mountsOfService(use.service).flatMap((mount) => {
      const nested = { use, outer, below: posix.relative(use.target, normalTarget(mount.target)) };
      const isInside = nested.below !== '' && isWithin(normalTarget(mount.target), use.target);
      return isInside && mount.source === stored.volumeOf({ name: nameOf(nested) }) ? nested : [];
    }),
  );
}

/** Only new mounts are joined, and never so that a volume hides data that the outer one may have. */
function addedFor(
  inner: BindSource,
  outers: readonly BindSource[],
  stored: StoredBinds,
): readonly Nested[] {
  const nested = outers
    .filter((outer) => outer !== inner && isWithin(inner.path, outer.path))
    .filter(
      (outer) =>
        !stored.hasVolume(outer) || (stored.hasVolume(inner) && !stored.isOlderVolume(outer)),
    )
    .flatMap((outer) => {
      const below = relative(outer.path, inner.path).replaceAll(sep, '/');
      return outer.uses
        .filter((use) => stored.mountAt(use) === undefined && !isCovered(use, below))
        .map((use) => ({ use, outer, below }));
    })
    .filter((each) => nameOf(each) === inner.name);
  const isWritten = [...inner.uses, ...nested.map(({ use }) => use)].some(isWriter);
  return (isWritten || stored.hasVolume(inner)) && !isFile(inner.path) ? nested : [];
}

/** @param sources those that are replaced, rather than staying paths of a manager's host */
export function withNestedMounts(
  { services, relativeBinds }: Binds,
  sources: readonly BindSource[],
  stored: StoredBinds,
): Binds {
  const names = new Map(relativeBinds);
  const added = new Map<ServiceSpec, Map<string, Mount>>();
  for (const nested of [
    ...sources.flatMap((outer) => keptIn(outer, stored)),
    ...sources.flatMap((inner) => addedFor(inner, sources, stored)),
  ]) {
    const { use, outer, below } = nested;
    // The target of a mount is a template.
    if (isCovered(use, below) || below.includes('{{')) continue;
    const target = posix.join(use.target, below);
    const { readonly } = use.mount;
    const source = join(outer.path, below);
    const mount = Mount.create({ type: MountType.BIND, source, target, readonly });
    names.set(bindKey(mount), nameOf(nested));
    added.getOrInsert(use.spec, new Map()).set(target, mount);
  }
  const withAdded = (spec: ServiceSpec): ServiceSpec => {
    const more = [...(added.get(spec)?.values() ?? [])];
    if (more.length === 0) return spec;
    const sorted = more.toSorted((a, b) => (a.target < b.target ? -1 : 1));
    return withContainer(spec, { mounts: [...containerOf(spec).mounts, ...sorted] });
  };
  return { services: services.map(withAdded), relativeBinds: names };
}
