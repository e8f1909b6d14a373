/** Formats the changes of a deploy. */
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { type Change, type Plan, UPGRADE_LEAD } from '../../../shared/client/deploy/steps.ts';
import { isInternalDifference } from '../../../shared/client/deploy/plan/differences.ts';
import { isOrderLine } from '../../../shared/client/deploy/plan/order-line.ts';
import type { Warning } from '../../../shared/client/consequences/check.ts';
import { parseStoredImage } from '../../../shared/model/images/stored-images.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { OWN_PREFIX } from '../../../shared/model/labels/table.ts';

const TO_DO = { created: 'create', updated: 'update', removed: 'remove', kept: 'keep' };

/** The changes that were made. */
export const summaryOf = (changes: readonly Change[]): string =>
  textOf(changes, ({ action, kind, name }) => `${kind} ${name} ${action}`);

/** The changes that are planned. @param uncompared what may differ, although the plan does not show it */
export const planOf = (
  changes: readonly Change[],
  uncompared: readonly string[] = [],
  dangers: Plan['dangers'] = [],
): string =>
  textOf(
    changes,
    ({ action, kind, name }) => (action === 'unchanged' ? '' : `${TO_DO[action]} ${kind} ${name}`),
    uncompared,
    dangers,
  );

const NAMES_SHOWN = 8;
/** Above so many lines, the updates of services name only the keys and variables that change. */
const UPDATE_LINES_MAX = 6;

/** Such as `a, b and 3 more`. */
export const namesText = (names: readonly string[], shown = NAMES_SHOWN): string =>
  names.length <= shown + 1
    ? names.join(', ')
    : `${names.slice(0, shown).join(', ')} and ${names.length - shown} more`;

/** The planned changes in a few lines. Objects with the same change share a line. The lines of a database or an upgrade are never shortened. */
export function briefPlanOf(
  changes: readonly Change[],
  isRollback = false,
  databases: readonly string[] = [],
  dangers: Plan['dangers'] = [],
): string {
  const shown = changes
    .filter(({ action }) => action !== 'unchanged')
    .map((change) => ({
      ...change,
      details: (change.details ?? []).flatMap(briefDetail),
      isDatabase: change.kind === 'service' && databases.includes(change.name),
    }));
  const builds = new Set(
    shown.flatMap(({ details }) => details.filter((each) => BUILDS.test(each))),
  );
  const same = (detail: string): string =>
    builds.size > 1 && builds.has(detail) ? 'image: another build' : detail;
  const alike = grouped(shown.map((each) => ({ ...each, details: each.details.map(same) })));
  const updates = alike.filter(isUpdate);
  if (updates.flatMap((each) => ['', ...withoutOrder(each)]).length <= UPDATE_LINES_MAX)
    return planOf(alike, [], dangers);
  const shortened = shown.filter(mayShorten).flatMap(({ details }) => details);
  const keys = new Set(shortened.flatMap((each) => keyOf(each) ?? []));
  const withoutKeys = shown.map((each) =>
    mayShorten(each)
      ? { ...each, details: each.details.filter((text) => keyOf(text) === undefined) }
      : each,
  );
  const preview = isRollback
    ? '--dry-run shows the details before a rollback'
    : '"skein stack diff" shows the details before a deploy';
  const summary = `The updates change ${namesText([...keys])}; ${preview}`;
  return (
    planOf(grouped(withoutKeys)) +
    printedLines(keys.size === 0 ? [] : [...variableLines(shortened), summary])
  );
}

/** Such as `Variables to change: A, B`, from details such as `env: change A`. */
function variableLines(details: readonly string[]): readonly string[] {
  const byVerb = new Map<string, Set<string>>();
  for (const detail of details) {
    const [, verb, name = ''] = /^env: (add|change|remove|unset) (.*)/s.exec(detail) ?? [];
    if (verb !== undefined) byVerb.getOrInsert(verb, new Set()).add(name);
  }
  return [...byVerb].map(([verb, names]) => `Variables to ${verb}: ${[...names].join(', ')}`);
}

type Detailed = Change & { readonly details: readonly string[]; readonly isDatabase: boolean };

const isUpdate = ({ action, kind }: Change): boolean => action === 'updated' && kind === 'service';

const mayShorten = (change: Detailed): boolean =>
  isUpdate(change) &&
  !change.isDatabase &&
  !change.details.some((each) => each.startsWith(UPGRADE_LEAD));

/** Every database, and every object that is removed, keeps its name. */
const namesOf = (group: readonly Detailed[]): string =>
  namesText(
    group.map(({ name }) => name),
    group.some(({ action, isDatabase }) => action === 'removed' || isDatabase)
      ? Infinity
      : NAMES_SHOWN,
  );

/** The setting of a detail such as `image: a -> b`. Undefined for a sentence. */
const keyOf = (detail: string): string | undefined => /^(\S+): /.exec(detail)?.[1];

/** Each order of a group once, with the names of its services unless it applies to all. */
function orderLinesOf(group: readonly Detailed[]): string[] {
  const byLine = Map.groupBy(group, ({ details }) => details.find(isOrderLine));
  return [...byLine].flatMap(([line, members]) => {
    if (line === undefined || members.length === group.length) return line ?? [];
    const [order, ...cause] = line.split(':');
    return [`${order} (${namesOf(members)})`, ...cause].join(':');
  });
}

const withoutOrder = ({ details }: Detailed): string[] =>
  details.filter((detail) => !isOrderLine(detail));

const grouped = (changes: readonly Detailed[]): readonly Detailed[] =>
  [
    ...Map.groupBy(changes, (change) =>
      JSON.stringify([change.action, change.kind, withoutOrder(change)]),
    ).values(),
  ].flatMap((group) =>
    group.slice(0, 1).map((first) => ({
      ...first,
      name: namesOf(group),
      details: [...withoutOrder(first), ...orderLinesOf(group)],
    })),
  );

const BUILDS = /^image: build \w+ -> build \w+$/;

const shorten = (image: string): string => {
  const [, name, digest] = /^(.*)@sha256:(\w{12})/.exec(image) ?? [];
  if (digest === undefined) return image;
  return parseStoredImage(image) === undefined ? `${name}@${digest}` : `build ${digest}`;
};

const OWN_LABEL = new RegExp(`^${RegExp.escape(`labels.${OWN_PREFIX}`)}`);

function briefDetail(detail: string): readonly string[] {
  if (isInternalDifference(detail)) return [];
  if (!detail.startsWith('image: ')) return [detail.replace(OWN_LABEL, '')];
  return [detail.split(' ').map(shorten).join(' ')];
}

export const warningsOf = (warnings: readonly Warning[] = []): string =>
  printedLines(
    warnings.map((each) => (typeof each === 'string' ? `Warning: ${each}` : `Note: ${each.note}`)),
  );

export const warnOn =
  (terminal: Terminal) =>
  (warnings: readonly Warning[]): void =>
    terminal.err(warningsOf(warnings));

/** For the warnings of a write that may be retried: prints a line only the first time. */
export function linesOnceOn(terminal: Terminal): (text: string) => void {
  const printed = new Set<string>();
  return (text) => {
    const lines = text.split(/(?<=\n)/).filter((line) => !printed.has(line));
    for (const line of lines) printed.add(line);
    terminal.err(lines.join(''));
  };
}

function textOf(
  changes: readonly Change[],
  title: (change: Change) => string,
  uncompared: readonly string[] = [],
  dangers: Plan['dangers'] = [],
): string {
  const shown = changes.filter(({ action }) => action !== 'unchanged');
  const isSame = shown.every(({ action }) => action === 'kept');
  const gaps = uncompared.length === 0 ? [] : [`not compared: ${uncompared.join('; ')}`];
  const verdict = dangers.some(({ code }) => code === 'held-back')
    ? ['no changes to apply, but some of your files are held back', ...gaps].join('; ')
    : gaps.length === 0
      ? 'nothing to change: the cluster is up to date'
      : `no changes found; ${gaps.join('')}`;
  return printedLines([
    ...(isSame ? [verdict] : []),
    ...shown.flatMap((change) => [
      title(change),
      ...(change.details ?? []).map((detail) => `    ${detail}`),
    ]),
    ...(isSame ? [] : gaps),
  ]);
}
