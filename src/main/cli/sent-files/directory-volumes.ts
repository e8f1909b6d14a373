/** Replaces a directory that services write to by a volume, into which its files are sent (REM7, REM8, REM12). */
import type { Finding } from '../../../shared/client/consequences/facts.ts';
import type { Change, DesiredStack } from '../../../shared/client/deploy/steps.ts';
import {
  DIRECTORY_ORIGIN_LABEL,
  type Origin,
  originText,
  WHOLE_DIRECTORY_LABEL,
} from '../../../shared/model/data/sent-archives.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { STACK_LABEL } from '../../../shared/stack/compose/objects.ts';
import { Mount, MountType } from '../../../shared/wire/gen/types.ts';
import { VolumeMode } from '../../../shared/wire/gen/volume_records.ts';
import { type BindSource, isWriter, placeOf } from './bind-sources.ts';
import { type Content, contentOf } from './directory-content.ts';
import { originAt } from './local-access.ts';
import { type LocalArchives, partReferences, type SentArchive } from './local-archives.ts';
import type { SourceKind } from './local-files.ts';
import type { Replacement } from './sent-files.ts';
import type { StoredBinds } from './stored-binds.ts';

export type DirectoryVolume = {
  readonly change: Change;
  readonly archive: SentArchive | undefined;
  readonly replacements: readonly (readonly [Mount, Replacement])[];
  readonly warnings: readonly string[];
  readonly dangers: readonly Finding[];
  /** For a new volume whose replicas must stay on one node, to share it as they would share the directory. */
  readonly modes: DesiredStack['volumes'];
};

const NOT_USED = 'the content of the directory on this machine is not used';

/** It never changes, so that a deploy from another machine restarts nothing. Undefined if no files may be sent. */
function originFor(source: BindSource, kind: SourceKind, stored: StoredBinds): Origin | undefined {
  const isOlder = stored.hasVolume(source)
    ? stored.isOlderVolume(source)
    : kind !== 'content' && !source.uses.every(({ spec }) => stored.canUnpack(spec));
  if (isOlder) return undefined;
  const origin = stored.originOf(source);
  if (origin !== undefined) return origin;
  const local = originAt(source);
  // A writer that runs as root may start first, and must not take the directory from this one.
  const [, uid, gid = '0'] =
    source.uses
      .filter(isWriter)
      .map(({ spec }) => /^([1-9]\d{0,8})(?::(\d{1,9}))?$/.exec(containerOf(spec).user))
      .find((match) => match !== null) ?? [];
  return local.uid !== 0 || uid === undefined
    ? local
    : { uid: Number(uid), gid: Number(gid), mode: local.mode };
}

function olderContent(source: BindSource, kind: SourceKind, volume: string): Content {
  if (kind !== 'content') return {};
  const warning =
    `the files in ${source.name} are not sent, because an earlier deploy made it volume ${volume}. ` +
    'To send them, rename the directory';
  return { omissions: [NOT_USED], warnings: source.uses.some(isWriter) ? [] : [warning] };
}

/** @throws Unsendable */
export async function directoryVolume(
  source: BindSource,
  kind: SourceKind,
  stored: StoredBinds,
  archives: LocalArchives,
): Promise<DirectoryVolume> {
  const { name, uses } = source;
  const volume = stored.volumeOf(source);
  const exists = stored.hasVolume(source);
  const origin = originFor(source, kind, stored);
  const content: Content =
    origin === undefined
      ? olderContent(source, kind, volume)
      : await contentOf(source, kind, stored, archives);
  const { archive, details = [], omissions = [], warnings = [], dangers = [] } = content;
  const labels = {
    [STACK_LABEL]: stored.stack,
    ...(origin && { [DIRECTORY_ORIGIN_LABEL]: originText(origin) }),
    ...(origin && stored.isWhole(source) && { [WHOLE_DIRECTORY_LABEL]: 'true' }),
  };
  const replacements = uses.map(({ mount, target }) => {
    const { readonly } = mount;
    // A reader that starts first must not fill the volume from its own image.
    const volumeOptions = { nocopy: readonly, labels };
    const type = MountType.VOLUME;
    const mounts = [
      Mount.create({ type, source: volume, target: mount.target, readonly, volumeOptions }),
    ];
    return [mount, { mounts, secrets: archive ? partReferences(archive, target) : [] }] as const;
  });
  const modes = uses.filter(isWriter).map(({ spec }) => spec.mode);
  const hasReplicas = modes.some((mode) => mode?.case === 'replicated' && mode.value.replicas > 1n);
  const isGlobal = modes.some((mode) => mode?.case === 'global' || mode?.case === 'globalJob');
  const reason = exists
    ? 'it exists from an earlier deploy'
    : kind === 'content'
      ? 'a service can write to the directory'
      : `the directory is ${kind} on this machine`;
  const isNew = uses.some((use) => stored.mountAt(use)?.source !== volume);
  const differs = archive !== undefined && uses.some((use) => stored.lacks(use, archive));
  const isKept = !isNew && !differs && omissions.length > 0;
  const change: Change = {
    action: isNew ? 'created' : differs ? 'updated' : isKept ? 'kept' : 'unchanged',
    kind: 'mount',
    name,
    details: isKept
      ? omissions
      : [
          `use volume ${volume}: ${reason}`,
          ...uses.map((use) => `${isWriter(use) ? 'writable' : 'read-only'} at ${placeOf(use)}`),
          ...details,
          ...omissions,
          ...(kind === 'content' && !exists && !isGlobal
            ? [
                'the volume keeps these services on one node; if they only read it, ":ro" avoids that',
              ]
            : []),
        ],
  };
  const perNode = `each node has its own ${name}, because a global service writes to it`;
  return {
    change,
    archive,
    replacements,
    warnings: [...warnings, ...(isGlobal ? [perNode] : [])],
    dangers,
    modes: !isGlobal && hasReplicas && !exists ? [{ name: volume, mode: VolumeMode.FOLLOW }] : [],
  };
}
