/** Releases in tables and as JSON. */
import { commitText, outcomeText } from '../../../shared/client/releases.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { type Json, timeText } from '../../../shared/spec/message-json.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import { singleLine } from '../terminal/terminal-text.ts';
import { ageText } from './age.ts';
import type { Column } from './table.ts';

const CHANGED_SHOWN = 4;

/** Such as `release 3 of shop (1a2b3c4, fix the cart)`. */
export function releaseText(release: Release): string {
  const details = [commitText(release), release.message].filter((text) => text !== '').join(', ');
  return singleLine(
    `release ${release.number} of ${release.stack}${details === '' ? '' : ` (${details})`}`,
  );
}

export const releaseJson = (release: Release): Json => ({
  number: release.number,
  time: timeText(release.time),
  author: release.author || null,
  commit: release.commit || null,
  dirty: release.dirty,
  message: release.message,
  changed: release.changed,
  outcome: release.outcome,
  error: release.error || null,
  rollbackTo: release.restores || null,
  rolledBack: release.undone,
  current: release.current,
  restorable: release.restorable && !release.expired,
  images: Object.fromEntries(release.services.map(({ name, image }) => [name, image])),
});

function changedText({ stack, changed }: Release): string {
  const names = changed.map((name) =>
    name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name,
  );
  return names
    .toSpliced(CHANGED_SHOWN, Infinity, ...(names.length > CHANGED_SHOWN ? ['...'] : []))
    .join(', ');
}

export const releaseColumns = (
  nowMs: number,
  current: Release | undefined,
): readonly Column<Release>[] => [
  { title: 'NUMBER', cell: ({ number }) => String(number) },
  { title: 'WHEN', cell: ({ time }) => `${ageText(nowMs - millisOf(time))} ago` },
  { title: 'BY', cell: ({ author }) => singleLine(author) },
  { title: 'COMMIT', cell: commitText },
  { title: 'CHANGED', cell: (release) => singleLine(changedText(release)), wraps: 'in column' },
  {
    title: 'OUTCOME',
    cell: (release) =>
      `${singleLine(outcomeText(release))}${release === current ? ', current' : ''}${release.expired ? ', expired' : ''}`,
  },
  { title: 'MESSAGE', cell: ({ message }) => singleLine(message), wraps: 'in column' },
];
