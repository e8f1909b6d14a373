/** Outages as sentences, problems as a table of entries, and their changes as lines. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { minuteText } from '../../../shared/kit/minute-text.ts';
import {
  expendableLast,
  problemEntries,
} from '../../../shared/model/monitoring/problem-entries.ts';
import {
  outageHeadline,
  partsOf,
  plainReason,
  symptomsText,
} from '../../../shared/model/monitoring/problem-text.ts';
import { sentenceText } from '../../../shared/model/monitoring/sentence.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { timeText } from '../../../shared/spec/message-json.ts';
import type {
  Problem,
  ProblemList,
  SentencePart,
  SiteOutage,
} from '../../../shared/wire/gen/problems.ts';
import { singleLine } from '../terminal/terminal-text.ts';
import { ageText } from './age.ts';
import { type Column, tableOf, wrap } from './table.ts';

const objectText = ({ kind, name, title }: Problem): string =>
  kind === name ? kind : `${kind} ${title || name}`;

/** A problem, with the main problem of its entry unless it is that itself. */
export type ProblemLine = Problem & { readonly main?: Problem };

export const problemLines = (problems: readonly Problem[]): readonly ProblemLine[] =>
  problemEntries(problems).flatMap(({ main, under }) => [
    main,
    ...under.map((problem) => ({ ...problem, main })),
  ]);

const problemColumns = (nowMs: number): readonly Column<ProblemLine>[] => [
  { title: 'code', cell: ({ code, main }) => (main === undefined ? code : `\\_ ${code}`) },
  { title: 'object', cell: objectText },
  { title: 'since', cell: ({ since }) => `${ageText(nowMs - millisOf(since))} ago` },
  { title: 'tasks', cell: ({ tasks }) => (tasks === 0 ? '' : String(tasks)) },
  { title: 'reason', cell: ({ reason }) => plainReason(reason), wraps: 'below' },
];

/** One command for each entry. */
const adviceLines = (mains: readonly Problem[]): readonly string[] => [
  ...new Set(
    mains.map(({ name, title, command }) => singleLine(`${title || name}: try: ${command}`)),
  ),
];

/** @param columns the width of the terminal, if there is one */
type Layout = { readonly nowMs: number; readonly columns: number | undefined };

/** Later lines are indented as far as the text begins. */
function hanging(lead: string, text: string, columns: number | undefined): string[] {
  const line = singleLine(text);
  const lines = columns === undefined ? [line] : wrap(line, Math.max(20, columns - lead.length));
  return lines.map((each, at) => (at === 0 ? lead : ' '.repeat(lead.length)) + each);
}

export function outageLines(outage: SiteOutage, { nowMs, columns }: Layout): string[] {
  const text = (parts: readonly SentencePart[]): string =>
    sentenceText(parts, (ms) => minuteText(ms, nowMs));
  return partsOf(outage).flatMap((part) => [
    ...hanging('', `${text(outageHeadline(part))}: ${plainReason(text(part.cause))}`, columns),
    ...part.next.flatMap(({ parts }) => hanging('  ', text(parts), columns)),
  ]);
}

/** The addresses that are down, the entries, and a command for each entry (PRB150). */
export function problemsText(
  list: ProblemList,
  layout: Layout & { readonly isAll: boolean },
): string {
  const { nowMs, columns, isAll } = layout;
  const lines = problemLines(expendableLast(list));
  const mains = lines.filter(({ main }) => main === undefined);
  const symptoms = Map.groupBy(isAll ? [] : lines, ({ main }) => main?.key);
  const folded = ({ key }: Problem): string[] => {
    const own = symptoms.get(key);
    return own ? hanging('\\_ ', `${symptomsText(own)} (details: --all)`, columns) : [];
  };
  const table = tableOf(isAll ? lines : mains, problemColumns(nowMs), columns, folded);
  return [
    list.outages.flatMap((outage) => outageLines(outage, layout)).join('\n'),
    lines.length === 0 ? '' : table.trimEnd(),
    adviceLines(mains).join('\n'),
  ]
    .filter((part) => part !== '')
    .join('\n\n');
}

const STALE =
  'this manager has no contact with a leader, so the list may be out of date; run "skein cluster status"';

export const warningsOf = ({ stale, warnings }: ProblemList): readonly string[] =>
  stale ? [STALE, ...warnings] : warnings;

export type ProblemChange = {
  readonly change: 'open' | 'changed' | 'resolved';
  readonly problem: ProblemLine;
};

/** The command of a crash loop names another task after each restart, which is no news. */
const gistOf = ({ reason, tasks, cause, main }: ProblemLine): unknown => [
  reason,
  tasks,
  cause,
  main?.key,
];

export function problemChanges(
  before: readonly ProblemLine[],
  after: readonly ProblemLine[],
): readonly ProblemChange[] {
  const gone = new Map(before.map((problem) => [problem.key, problem]));
  const changes = after.flatMap((problem): ProblemChange[] => {
    const old = gone.get(problem.key);
    gone.delete(problem.key);
    if (old === undefined) return [{ change: 'open', problem }];
    return deepEqual(gistOf(old), gistOf(problem)) ? [] : [{ change: 'changed', problem }];
  });
  const resolved = [...gone.values()].map((problem) => ({ change: 'resolved', problem }) as const);
  return [...resolved, ...changes];
}

export function changeLine({ change, problem }: ProblemChange, nowMs: number): string {
  const { code, tasks, reason, command, since, main } = problem;
  const time = timeText(change === 'open' ? since : timestampOf(nowMs));
  const head = `${time}  ${change.padEnd(8)}  ${code}  ${objectText(problem)}`;
  if (change === 'resolved') return singleLine(head);
  const count = tasks === 0 ? '' : `  ${tasks} task${tasks === 1 ? '' : 's'}`;
  const end = main === undefined ? `try: ${command}` : `see ${main.code} of ${objectText(main)}`;
  return singleLine(`${head}${count}${reason && `  ${plainReason(reason)}`}  (${end})`);
}
