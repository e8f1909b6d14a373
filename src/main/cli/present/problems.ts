/** Problems as a table of entries, and their changes as lines. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { problemEntries } from '../../../shared/model/monitoring/problem-entries.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { timeText } from '../../../shared/spec/message-json.ts';
import type { Problem, ProblemList } from '../../../shared/wire/gen/problems.ts';
import { singleLine } from '../terminal/terminal-text.ts';
import { ageText } from './age.ts';
import type { Column } from './table.ts';

const objectText = ({ kind, name, title }: Problem): string =>
  kind === name ? kind : `${kind} ${title || name}`;

/** A problem, with the main problem of its entry unless it is that itself. */
export type ProblemLine = Problem & { readonly main?: Problem };

export const problemLines = (problems: readonly Problem[]): readonly ProblemLine[] =>
  problemEntries(problems).flatMap(({ main, under }) => [
    main,
    ...under.map((problem) => ({ ...problem, main })),
  ]);

export const problemColumns = (nowMs: number): readonly Column<ProblemLine>[] => [
  { title: 'code', cell: ({ code, main }) => (main === undefined ? code : `\\_ ${code}`) },
  { title: 'object', cell: objectText },
  { title: 'since', cell: ({ since }) => `${ageText(nowMs - millisOf(since))} ago` },
  { title: 'tasks', cell: ({ tasks }) => (tasks === 0 ? '' : String(tasks)) },
  { title: 'reason', cell: ({ reason }) => reason, wraps: 'below' },
];

/** One command for each entry. */
export const adviceLines = (lines: readonly ProblemLine[]): readonly string[] => [
  ...new Set(
    lines
      .filter(({ main }) => main === undefined)
      .map(({ name, title, command }) => singleLine(`${title || name}: try: ${command}`)),
  ),
];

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
  return singleLine(`${head}${count}${reason && `  ${reason}`}  (${end})`);
}
