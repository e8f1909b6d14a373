/** What a volume remembers about the archives that were applied to it. */
import {
  addWithParents,
  type ArchiveEntry,
  dataDigestOf,
  isArchivePath,
  isEntryPath,
  type Outline,
  packedMsOf,
} from './file-archive.ts';
import { isRecord } from '../kit/is-record.ts';
import { type Owner, STATE_DIRECTORY } from '../model/data/sent-archives.ts';

/** The archive that a service's tasks last started with. */
export type Sender = {
  readonly service: string;
  readonly archive: string;
  /** Grows whenever a service starts with another archive than before, by a deploy or a rollback. */
  readonly serial: number;
  /** Of the first such task. */
  readonly createdMs: number;
  readonly specVersion: number;
};

/** The owner that a service needs the files to have. The highest rank wins. */
export type Claim = Owner & { readonly service: string; readonly rank: number };

export type PathRecord = {
  /** Of what was sent. After an incomplete update it may be any of several. */
  readonly signatures: readonly string[];
  /** Git ignores the path, or an archive has spared it. No deploy deletes it. */
  readonly isSpared?: true;
  /** For an entry that has been ignored since it was first sent: the time of that archive, and its ignored path. */
  readonly added?: { readonly ms: number; readonly ignoredAs: string };
  /** Set if the file is a container's, whatever its content: the sent contents whose place it takes. */
  readonly overrides?: readonly string[];
};

export type Manifest = {
  /** Empty while an update is incomplete. */
  readonly archive: string;
  /** By path. It includes the containers' versions that are kept. */
  readonly sent: ReadonlyMap<string, PathRecord>;
  readonly senders: readonly Sender[];
  readonly claim: Claim | undefined;
  /** The key files that no archive up to this time may write. */
  readonly withheld?: { readonly ms: number; readonly paths: readonly string[] } | undefined;
};

export const NO_MANIFEST: Manifest = {
  archive: '',
  sent: new Map(),
  senders: [],
  claim: undefined,
};

/** The signature of a path that was not sent. */
export const ABSENT = '';

/** The containers' versions of replaced files are at `KEPT/TIME-RANDOM/PATH`. */
export const KEPT = `${STATE_DIRECTORY}/kept`;

/** Where a kept version came from. Undefined for any other path. */
export function originalPathOf(path: string): string | undefined {
  const below = path.slice(KEPT.length + 1);
  const isKept = path.startsWith(`${KEPT}/`) && isEntryPath(below);
  return isKept ? below.slice(below.indexOf('/') + 1) : undefined;
}

export const digestOf = (data: Uint8Array | string): string => dataDigestOf(data).toString('hex');

/** Identifies content. A container that changes only owners or modes has not changed a file. */
export const contentOf = (kind: ArchiveEntry['kind'], digest: Uint8Array): string =>
  kind === 'directory' ? kind : `${kind}-${Buffer.from(digest).toString('hex')}`;

/** Takes the entry of an outline. */
export function recordOf({ kind, mode, data, owner, ignoredAs }: ArchiveEntry): PathRecord {
  const ids = owner === undefined ? [] : [owner.uid, owner.gid];
  const signature = [contentOf(kind, data), mode.toString(8), ...ids].join(':');
  return { signatures: [signature], ...(ignoredAs !== undefined && { isSpared: true }) };
}

/** The ignored entries that later archives have added, each with its ignored path. Only a rollback finds any. */
export function addedAfter(outline: Outline, sent: Manifest['sent']): ReadonlyMap<string, string> {
  const packedMs = packedMsOf(outline) ?? Infinity;
  // An archive of version 0.3 has no time. It counts as earlier, but only where it has ignored files itself.
  const earlierAt = new Set<string>();
  for (const { path, ignoredAs } of outline[0]?.about === undefined ? outline : [])
    if (ignoredAs !== undefined) addWithParents(earlierAt, path);
  return new Map(
    [...sent].flatMap(([path, { added }]) =>
      added !== undefined && (added.ms > packedMs || earlierAt.has(added.ignoredAs))
        ? [[path, added.ignoredAs]]
        : [],
    ),
  );
}

/** A path leaves the list only if a later archive has it, so a rollback brings no key file back (KEYF7). */
export function withheldAfter({ withheld }: Manifest, outline: Outline): Manifest['withheld'] {
  const { keysMs: ms = 0, withheld: added = [] } = outline[0]?.about ?? {};
  if (withheld !== undefined && ms <= withheld.ms) return withheld;
  const listed = new Set([...(withheld?.paths ?? []), ...added]);
  const paths = [...listed].filter((key) => outline.every(({ path }) => path !== key));
  return paths.length === 0 ? undefined : { ms, paths };
}

export const signaturesIn = (record: PathRecord | undefined): readonly string[] =>
  record?.signatures ?? [ABSENT];

export const contentsIn = (record: PathRecord | undefined): readonly string[] =>
  signaturesIn(record).map((signature) => signature.split(':', 1)[0] ?? ABSENT);

/** Whether a file with this content is one that was sent, rather than a container's. */
export const isAsSent = (record: PathRecord | undefined, content: string | undefined): boolean =>
  content !== undefined && record?.overrides === undefined && contentsIn(record).includes(content);

export const manifestText = (manifest: Manifest): string =>
  JSON.stringify({
    ...manifest,
    sent: Array.from(manifest.sent, ([path, { signatures, isSpared, overrides, added }]) => [
      path,
      signatures,
      { isSpared, overrides, added },
    ]),
  });

const isText = (value: unknown): value is string => typeof value === 'string';

const isSender = (value: unknown): value is Sender =>
  isRecord(value) &&
  [value['service'], value['archive']].every(isText) &&
  [value['serial'], value['createdMs'], value['specVersion']].every(Number.isFinite);

const isClaim = (value: unknown): value is Claim =>
  isRecord(value) &&
  isText(value['service']) &&
  [value['uid'], value['gid'], value['rank']].every(Number.isSafeInteger);

const isTexts = (value: unknown): value is string[] => Array.isArray(value) && value.every(isText);

function parseRecord(value: unknown): readonly (readonly [string, PathRecord])[] {
  const [path, signatures, more]: readonly unknown[] = Array.isArray(value) ? value : [];
  if (!isText(path) || !isTexts(signatures)) return [];
  if (!isArchivePath(originalPathOf(path) ?? path)) return [];
  const { isSpared, overrides, added } = isRecord(more) ? more : {};
  const { ms, ignoredAs } = isRecord(added) ? added : {};
  const flags = {
    ...(isSpared === true && ({ isSpared } as const)),
    ...(isTexts(overrides) && { overrides }),
    ...(typeof ms === 'number' && isArchivePath(ignoredAs) && { added: { ms, ignoredAs } }),
  };
  return [[path, { signatures, ...flags }]];
}

/** A container can damage a manifest that is in its volume. Without a manifest, every file counts as a container's, so nothing is lost. */
export function parseManifest(text: string): Manifest {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return NO_MANIFEST;
  }
  const { archive, sent, senders, claim, withheld } = isRecord(value) ? value : {};
  const { ms, paths } = isRecord(withheld) ? withheld : {};
  if (!isText(archive) || !Array.isArray(sent) || !Array.isArray(senders)) return NO_MANIFEST;
  return {
    archive,
    sent: new Map(sent.flatMap(parseRecord)),
    senders: senders.filter(isSender),
    claim: isClaim(claim) ? claim : undefined,
    ...(typeof ms === 'number' && isTexts(paths) && { withheld: { ms, paths } }),
  };
}
