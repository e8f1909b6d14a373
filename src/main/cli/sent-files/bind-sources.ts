/** The relative bind mounts of a stack by their source, and the names of what replaces them. */
import { createHash } from 'node:crypto';
import { posix } from 'node:path';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { DesiredStack } from '../../../shared/client/deploy/steps.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { bindKey, type RelativeBinds } from '../../../shared/stack/outside.ts';
import { secretPrefixOf } from '../../../shared/stack/labels.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { type Mount, MountType } from '../../../shared/wire/gen/types.ts';

export type BindUse = {
  readonly spec: ServiceSpec;
  readonly service: string;
  readonly mount: Mount;
  /** The mount's target in normal form. */
  readonly target: string;
};

export type BindSource = {
  /** The same on every machine: `./data`, `../data` or `~/data`. */
  readonly name: string;
  /** On this machine. */
  readonly path: string;
  readonly uses: readonly BindUse[];
  /** The key files below it, which are never sent. */
  readonly withheld?: ReadonlySet<string>;
};

export const placeOf = ({ service, target }: BindUse): string => `${target} in ${service}`;
export const isWriter = ({ mount }: BindUse): boolean => !mount.readonly;

/** The project's directory. For a source outside it, the directory at which the source's name starts, such as `..`. */
export const projectOf = ({ name, path }: Pick<BindSource, 'name' | 'path'>): string =>
  posix.join(path, ...name.split('/').flatMap((each) => (/^(?:\.\.?|~)$/.test(each) ? [] : '..')));

export const normalTarget = (target: string): string => posix.resolve('/', target);

export const isWithin = (path: string, directory: string): boolean =>
  `${path}/`.startsWith(posix.join(directory, '/'));

export function bindSources(
  services: readonly ServiceSpec[],
  relativeBinds: RelativeBinds,
): readonly BindSource[] {
  const sources = new Map<string, BindSource & { readonly uses: BindUse[] }>();
  for (const spec of services) {
    for (const mount of containerOf(spec).mounts) {
      const name = mount.type === MountType.BIND ? relativeBinds.get(bindKey(mount)) : undefined;
      if (name === undefined) continue;
      const { uses } = sources.getOrInsert(mount.source, { name, path: mount.source, uses: [] });
      const service = spec.annotations.name;
      uses.push({ spec, service, mount, target: normalTarget(mount.target) });
    }
  }
  return [...sources.values()];
}

const hashOf = (text: string): string =>
  createHash('sha256').update(text).digest('hex').slice(0, 12);

const slugOf = (name: string, length: number): string =>
  [...(name.toLowerCase().match(/[a-z0-9]+/g) ?? []), '']
    .join('-')
    .slice(-length)
    .replace(/^-/, '');

/**
 * The key under `volumes` of the volume that replaces a directory: `dir-data.db` for `./data/db`. Users'
 * data is found by this name, so the rule must never change. No two paths get the same key, and none
 * contains `.skein-`, which marks a volume's copies.
 */
export function volumeKeyOf(name: string): string {
  const isPlain = name.length <= 60 && /^\.(?:\/(?!skein-)[a-z0-9][a-z0-9_-]*)+$/.test(name);
  return isPlain
    ? `dir-${name.slice(2).replaceAll('/', '.')}`
    : `dir--${slugOf(name, 40)}${hashOf(name)}`;
}

/** At most 55 characters, which leaves room for the suffix of a version. */
export const secretNameOf = (stack: string, file: string): string =>
  `${secretPrefixOf(stack)}${slugOf(posix.basename(file), 19)}${hashOf(`${stack}:${file}`)}`;

type Files = DesiredStack & {
  readonly relativeBinds: RelativeBinds;
  readonly pwdBinds?: RelativeBinds;
};

/** Counts `$PWD/data` as relative (REM15). A stored bind mount stays, because its node may have data there. */
export async function withPwdBinds<T extends Files>(
  { control }: Pick<Cluster, 'control'>,
  files: T,
): Promise<T> {
  if (files.pwdBinds === undefined || files.pwdBinds.size === 0) return files;
  const { services } = await control.ListServices({});
  const stored = new Map(services.map(({ spec }) => [spec.annotations.name, containerOf(spec)]));
  const isBound = ({ service, target }: BindUse): boolean =>
    (stored.get(service)?.mounts ?? []).some(
      (mount) => mount.type === MountType.BIND && normalTarget(mount.target) === target,
    );
  const added = bindSources(files.services, files.pwdBinds)
    .filter(({ uses }) => !uses.some(isBound))
    .flatMap(({ name, uses }) => uses.map(({ mount }) => [bindKey(mount), name] as const));
  return { ...files, relativeBinds: new Map([...files.relativeBinds, ...added]) };
}
