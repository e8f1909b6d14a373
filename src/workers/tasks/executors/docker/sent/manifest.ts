/** What a volume remembers about the archives that were applied to it. It travels with the volume's data. */
import { createHash } from 'node:crypto';
import { type ArchiveEntry, isEntryPath } from '../../../../../shared/host/file-archive.ts';
import type { Owner } from '../../../../../shared/model/sent-archives.ts';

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

export type Manifest = {
  /** Empty while an update is incomplete. */
  readonly archive: string;
  /** By path, the signature of what was sent. After an incomplete update it may be any of several. */
  readonly sent: ReadonlyMap<string, readonly string[]>;
  readonly senders: readonly Sender[];
  readonly claim: Claim | undefined;
};

export const NO_MANIFEST: Manifest = {
  archive: '',
  sent: new Map(),
  senders: [],
  claim: undefined,
};

/** The signature of a path that was not sent. */
export const ABSENT = '';

export const digestOf = (data: Uint8Array | string): string =>
  createHash('sha256').update(data).digest('hex').slice(0, 32);

/** Identifies content. A container that changes only owners or modes has not changed a file. */
export const contentOf = (kind: ArchiveEntry['kind'], data: Uint8Array): string =>
  kind === 'directory' ? kind : `${kind}-${digestOf(data)}`;

export const signatureOf = ({ kind, mode, data }: ArchiveEntry): string =>
  `${contentOf(kind, data)}:${mode.toString(8)}`;

export const contentIn = (signature: string): string => signature.split(':', 1)[0] ?? '';

export const manifestText = (manifest: Manifest): string =>
  JSON.stringify({ ...manifest, sent: [...manifest.sent] });

type Fields = Readonly<Record<string, unknown>>;

const isFields = (value: unknown): value is Fields => typeof value === 'object' && value !== null;
const isText = (value: unknown): value is string => typeof value === 'string';

const isSender = (value: unknown): value is Sender =>
  isFields(value) &&
  [value['service'], value['archive']].every(isText) &&
  [value['serial'], value['createdMs'], value['specVersion']].every(Number.isFinite);

const isClaim = (value: unknown): value is Claim =>
  isFields(value) &&
  isText(value['service']) &&
  [value['uid'], value['gid'], value['rank']].every(Number.isSafeInteger);

const isSent = (value: unknown): value is [string, string[]] =>
  Array.isArray(value) &&
  isText(value[0]) &&
  (value[0] === '' || isEntryPath(value[0])) &&
  Array.isArray(value[1]) &&
  value[1].every(isText);

/** A container can damage the file. Without a manifest, every file counts as a container's, so nothing is lost. */
export function parseManifest(text: string): Manifest {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return NO_MANIFEST;
  }
  const { archive, sent, senders, claim } = isFields(value) ? value : {};
  if (!isText(archive) || !Array.isArray(sent) || !Array.isArray(senders)) return NO_MANIFEST;
  return {
    archive,
    sent: new Map(sent.filter(isSent)),
    senders: senders.filter(isSender),
    claim: isClaim(claim) ? claim : undefined,
  };
}
