/**
 * Turns the files of a bind mount into secrets (REM6). Any file may hold a key or a password, and no
 * client can read a secret back.
 */
import { posix } from 'node:path';
import { SENT_LABEL } from '../../../shared/client/deploy/versions.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import type { DesiredPayload } from '../../../shared/stack/cluster-file.ts';
import type { MountOptions } from '../../../shared/stack/compose/mount-options.ts';
import { Mount, MountType, SecretReference } from '../../../shared/wire/gen/types.ts';
import {
  type BindSource,
  type BindUse,
  isWithin,
  normalTarget,
  secretNameOf,
} from './bind-sources.ts';
import type { LocalEntry } from './local-files.ts';

/** What a service gets in the place of one bind mount. */
export type Replacement = {
  readonly mounts: readonly Mount[];
  readonly secrets: readonly SecretReference[];
  /** In the container: the key files that are left out. */
  readonly withheld?: readonly string[];
};

/** A secret cannot be empty, but a template can expand to nothing. */
const EMPTY = { data: Buffer.from('{{""}}'), templateDriver: 'golang' };

const nameOf = (source: BindSource, { path }: LocalEntry): string =>
  path === '' ? source.name : `${source.name}/${path}`;

export const isPrivate = ({ file }: LocalEntry): boolean =>
  file !== undefined && (file.mode & 0o004) === 0;

/** Whether someone has given the file to another group, so that a program in the container can read it. */
export const needsItsGroup = ({ file }: LocalEntry): boolean =>
  file?.gid !== undefined &&
  (file.mode & 0o044) === 0o040 &&
  ![0, process.getgid?.()].includes(file.gid);

/** Only the node knows the ID of a named user or of the image's, so it sets the owner (MNG52). */
export const privateFileOptions = (
  { uses }: BindSource,
  entries: readonly LocalEntry[],
): readonly MountOptions[] =>
  uses.flatMap(({ service, target }) =>
    entries
      .filter(isPrivate)
      .map(({ path }) => ({ service, target: posix.join(target, path), file: {} })),
  );

export function payloadsOf(
  stack: string,
  source: BindSource,
  entries: readonly LocalEntry[],
): readonly DesiredPayload[] {
  return entries.flatMap((entry) => {
    if (entry.file === undefined) return [];
    const { data } = entry.file;
    const name = nameOf(source, entry);
    return {
      name: secretNameOf(stack, name),
      labels: { [SENT_LABEL]: name },
      driver: undefined,
      ...(data.length === 0 ? EMPTY : { data, templateDriver: undefined }),
    };
  });
}

/** Whether no service gets this path below the source. */
export const isLeftOut = ({ uses, withheld }: BindSource, path: string): boolean =>
  withheld?.has(path) === true || uses.every((use) => isCovered(use, path));

type Place = Pick<BindUse, 'spec' | 'target'>;

/** The targets of the service's other mounts, secrets and configs inside this mount. */
export function coversOf({ spec, target }: Place): readonly string[] {
  const { mounts, secrets, configs } = containerOf(spec);
  return [
    ...mounts.map((mount) => normalTarget(mount.target)),
    ...secrets.map((each) => posix.resolve('/run/secrets', each.target?.value.name ?? '')),
    ...configs.flatMap((each) =>
      each.target?.case === 'file' ? normalTarget(each.target.value.name) : [],
    ),
  ].filter((other) => other !== target && isWithin(other, target));
}

/** Whether one of those covers this path below the source. */
export const isCovered = (place: Place, path: string): boolean =>
  coversOf(place).some((other) => isWithin(posix.join(place.target, path), other));

/** It hides what the image has in the directory, as a bind mount does. */
const emptyDirectory = (target: string): Mount =>
  Mount.create({ type: MountType.TMPFS, target, readonly: true, tmpfsOptions: { mode: 0o755 } });

export function replacementOf(
  stack: string,
  source: BindSource,
  use: BindUse,
  entries: readonly LocalEntry[],
): Replacement {
  const [, uid = '0', gid = '0'] =
    /^(\d+)(?::(\d+))?(?::|$)/.exec(containerOf(use.spec).user) ?? [];
  const isFile = entries.some(({ path, file }) => path === '' && file !== undefined);
  const mounts = isFile ? [] : [emptyDirectory(use.target)];
  const secrets: SecretReference[] = [];
  for (const entry of entries.filter(({ path }) => !isCovered(use, path))) {
    const { path, file } = entry;
    if (file === undefined) {
      // The target of a mount is a template.
      const literal = path.replaceAll('{{', '{{"{{"}}');
      if (path !== '') mounts.push(emptyDirectory(posix.join(use.target, literal)));
      continue;
    }
    // Only these two bits count, so that the usual umasks give the same spec.
    const mode = ((file.mode & 0o100) === 0 ? 0o444 : 0o555) & (isPrivate(entry) ? 0o700 : 0o777);
    secrets.push(
      SecretReference.create({
        secretName: secretNameOf(stack, nameOf(source, entry)),
        target: { case: 'file', value: { name: posix.join(use.target, path), uid, gid, mode } },
      }),
    );
  }
  const withheld = [...(source.withheld ?? [])].flatMap((path) =>
    isCovered(use, path) ? [] : posix.join(use.target, path),
  );
  return { mounts, secrets, withheld };
}
