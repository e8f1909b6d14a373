/** `backup`, `copies`, `max_pause` and `expendable` in the top-level `x-skein` (VAPI41). */
import type { StackPolicy } from '../../model/data/stack-policy.ts';
import { cleanPath } from '../../model/tasks/docker-socket.ts';
import { VolumeSettings } from '../../wire/gen/volume_records.ts';
import { STACK_DATA } from '../schema.ts';
import type { Entry, Tree } from '../source/tree.ts';
import { protectionOf } from '../volume-settings.ts';
import type { Diagnostics } from './diagnostics.ts';
import { type Entries, entriesAt, entriesOf, isTrue, textOf, wordOf } from './trees.ts';

export const isStackDataKey = (key: string): boolean => Object.hasOwn(STACK_DATA.parts, key);

/** An override file turns the backups off with `false`, as for a volume. */
const blockOf = (file: Tree): Entries =>
  new Map(
    [...entriesOf(entriesOf(file).get('x-skein')?.value)].filter(
      ([key, { value }]) =>
        isStackDataKey(key) && !(key === 'backup' && wordOf(value)?.toLowerCase() === 'false'),
    ),
  );

/** `copies: 2` is short for `copies: { count: 2 }`. */
const keysOf = (part: string, entry: Entry): Entries =>
  part === 'copies' && entry.value.kind === 'text'
    ? new Map([['count', entry]])
    : entriesOf(entry.value);

/** Undefined if the volume only adjusts a part that its expendable stack does not get. */
function completedPart(block: Entries, part: 'backup' | 'copies', own: Entry): Entry | undefined {
  const keys = keysOf(part, own);
  const isOff =
    part === 'backup' ? own.value.kind === 'text' : wordOf(keys.get('count')?.value) === '0';
  if (isOff || own.value.kind === 'list') return own;
  const ofStack = block.get(part);
  const isExpendable = isTrue(block.get('expendable')?.value);
  if (isExpendable && !keys.has(part === 'backup' ? 'to' : 'count')) return undefined;
  if (ofStack === undefined) return own;
  const isManual = textOf(own.value, 'failover') === 'manual';
  const inherited = [...keysOf(part, ofStack)].filter(
    ([key]) => key !== 'skip' && (!isManual || !['after', 'max_loss'].includes(key)),
  );
  return { ...own, value: entriesAt(own.value.place, [...inherited, ...keys]) };
}

/** A volume's `x-skein`, with the stack's values for the keys that its `backup` and `copies` leave out. */
export function withStackKeys(file: Tree, own: Entry): Entry {
  if (own.value.kind !== 'entries') return own;
  const block = blockOf(file);
  const parts = [...entriesOf(own.value)].flatMap(([key, entry]) => {
    const part = key === 'backup' || key === 'copies' ? completedPart(block, key, entry) : entry;
    return part === undefined ? [] : [[key, part] as const];
  });
  return { ...own, value: entriesAt(own.value.place, parts) };
}

/** @param lowered the file as a cluster file, in which volumes have their full names */
export function stackPolicyIn(
  file: Tree,
  lowered: Tree,
  diagnostics: Diagnostics,
): StackPolicy | undefined {
  const block = blockOf(file);
  const { place } = file;
  const shape = STACK_DATA.read(entriesAt(place, [...block]), {
    name: 'x-skein',
    place,
    problems: diagnostics.problems,
  });
  const { expendable = false, ...keys } = shape ?? {};
  const { settings, parts } = protectionOf(keys, ([part = ''], problem) =>
    diagnostics.wrong(block.get(part)?.place ?? place, problem),
  );
  if (parts.length === 0 && !expendable) return undefined;
  const skip = [keys.backup?.skip ?? []].flat().map((path = '') => path);
  for (const path of skip.filter((each) => !/^\.{0,2}\//.test(each)))
    diagnostics.wrong(
      block.get('backup')?.place ?? place,
      `"skip" lists absolute paths on a node, and single files such as ./app.db, but "${path}" is neither`,
    );
  const volumes = [...entriesOf(entriesOf(lowered).get('volumes')?.value)];
  const withOwn = (part: string): readonly string[] =>
    volumes.flatMap(([name, { value }]) => (entriesOf(value).has(part) ? name : []));
  return {
    settings: expendable ? VolumeSettings.create() : settings,
    coverage: {
      expendable,
      ownBackup: withOwn('backup'),
      ownCopies: withOwn('copies'),
      skippedPaths: skip.map((path) => (path.startsWith('/') ? cleanPath(path) : path)),
    },
  };
}
