/** What is wrong with a file: every problem with its place and what to write instead. */
import { escapeNewlines } from '../kit/message-lines.ts';
import type { Problem } from './source/tree.ts';

const MESSAGE_MAX = 2000;

/** A message may quote a value of any length. Its end says what to do, so the middle is cut. */
const shortened = (text: string): string =>
  text.length > MESSAGE_MAX
    ? `${text.slice(0, MESSAGE_MAX / 2)} ... ${text.slice(-MESSAGE_MAX / 2)}`
    : text;

/** One a line, as compilers print them. */
export const problemLines = (problems: readonly Problem[]): readonly string[] => [
  ...new Set(
    problems.map((p) => escapeNewlines(`${p.file}:${p.line}:${p.column}: ${shortened(p.text)}`)),
  ),
];

export const MORE_LIKE_IT = 'more like it)';

/** Each text once, at its first place. */
export const noteLines = (notes: readonly Problem[]): readonly string[] =>
  [...Map.groupBy(notes, ({ text }) => text).values()].flatMap((same) => {
    const [first = '', ...others] = problemLines(same);
    return others.length === 0 ? first : `${first} (and ${others.length} ${MORE_LIKE_IT}`;
  });

/** No more errors are shown, so costly work for further ones, such as suggestions, is skipped. */
export const PROBLEMS_MAX = 100;

export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  /** In the order of the lines. */
  readonly problems: readonly Problem[];

  constructor(problems: readonly Problem[]) {
    const inOrder = problems.toSorted(
      (a, b) => a.file.localeCompare(b.file) || a.line - b.line || a.column - b.column,
    );
    const lines = problemLines(inOrder);
    const more = lines.length > PROBLEMS_MAX ? [`and ${lines.length - PROBLEMS_MAX} more`] : [];
    super([...lines.slice(0, PROBLEMS_MAX), ...more].join('\n'));
    this.problems = inOrder;
  }
}
