/** What the plan says about sent files that a program may be unable to read. */
import type { LocalEntry } from './local-files.ts';
import { isPrivate, needsItsGroup } from './sent-files.ts';

/** @param keepsOwner whether the files are unpacked from an archive, with their owner */
export function privacyNotes(
  name: string,
  entries: readonly LocalEntry[],
  keepsOwner: boolean,
): readonly string[] {
  const hidden = entries.find(isPrivate);
  if (hidden === undefined) return [];
  const user = keepsOwner ? 'their owner' : 'a numeric "user"';
  return [
    `private files, such as ${hidden.path || name}, can be read only by root or ${user}; for others, run "chmod o+r"`,
  ];
}

export function groupWarnings(name: string, entries: readonly LocalEntry[]): readonly string[] {
  const grouped = entries.find(needsItsGroup);
  if (grouped === undefined) return [];
  const shown = grouped.path === '' ? name : `${name}/${grouped.path}`;
  return [
    `${shown} is sent without its group, so only root and the container's user can read it; for others, run "chmod o+r"`,
  ];
}
