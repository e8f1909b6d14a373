/**
 * A release has the ignored files that run with it, also if the deploying checkout lacks them, so that a rollback to it
 * restores them (REM20). No client can read them, so its archive is followed by the parts of those that have them.
 */
import { type Carried, CARRIED_MAX, type Outline } from '../../../shared/host/file-archive.ts';
import { ARCHIVE_LIMITS } from '../../../shared/model/data/sent-archives.ts';
import type { StoredArchive } from './stored-archives.ts';

type CarriedArchive = Carried & Pick<StoredArchive, 'secretIds' | 'partBytes'>;

const ignoredPathsOf = (outline: Outline): ReadonlySet<string> =>
  new Set(outline.flatMap(({ ignoredAs }) => ignoredAs ?? []));

/** The deployed archive itself, and then those that it carries. */
export function archivesIn({
  outline,
  secretIds,
  partBytes,
}: StoredArchive): readonly CarriedArchive[] {
  const { carried = [], bytes = 0 } = outline[0]?.about ?? {};
  const own = {
    paths: [...ignoredPathsOf(outline).difference(new Set(carried.flatMap(({ paths }) => paths)))],
    parts: carried.reduce((left, { parts }) => left - parts, secretIds.length),
    bytes,
  };
  let start = 0;
  return [own, ...carried].map((each) => ({
    ...each,
    secretIds: secretIds.slice(start, start + each.parts),
    partBytes: partBytes.slice(start, (start += each.parts)),
  }));
}

/**
 * None if a node could not unpack them together. A rollback then says what it cannot undo (CHG30).
 * @param local the new archive, with the size of its files
 * @param heldBack the ignored paths that have become production's, or that contain a key file
 */
export function carriedFrom(
  deployed: StoredArchive | undefined,
  local: { readonly outline: Outline; readonly bytes: number },
  heldBack: ReadonlySet<string>,
): readonly CarriedArchive[] {
  if (deployed === undefined) return [];
  const [present, sent] = [
    new Set(local.outline.map(({ path }) => path)),
    ignoredPathsOf(local.outline),
  ];
  const absent = deployed.outline.filter(({ path }) => !present.has(path));
  const lacking = ignoredPathsOf(absent).difference(sent).difference(heldBack);
  const carried = archivesIn(deployed)
    .map((each) => ({ ...each, paths: each.paths.filter((path) => lacking.has(path)) }))
    .filter(({ paths }) => paths.length > 0);
  const fits =
    present.size + absent.length <= ARCHIVE_LIMITS.entries &&
    carried.length <= CARRIED_MAX &&
    carried.flatMap(({ partBytes }) => partBytes).reduce((sum, bytes) => sum + bytes, 0) <=
      ARCHIVE_LIMITS.compressedBytes &&
    carried.reduce((sum, { bytes }) => sum + bytes, local.bytes) <= ARCHIVE_LIMITS.bytes;
  return fits ? carried : [];
}
