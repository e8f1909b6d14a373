/** What is wrong with a file: every problem with its place and what to write instead. */
import type { Problem } from './source/tree.ts';

/** One a line, as compilers print them. */
export const problemLines = (problems: readonly Problem[]): readonly string[] => [
  ...new Set(problems.map((p) => `${p.file}:${p.line}:${p.column}: ${p.text}`)),
];

const SHOWN_MAX = 100;

export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  /** In the order of the lines. */
  readonly problems: readonly Problem[];

  constructor(problems: readonly Problem[]) {
    const inOrder = problems.toSorted(
      (a, b) => a.file.localeCompare(b.file) || a.line - b.line || a.column - b.column,
    );
    const lines = problemLines(inOrder);
    const more = lines.length > SHOWN_MAX ? [`and ${lines.length - SHOWN_MAX} more`] : [];
    super([...lines.slice(0, SHOWN_MAX), ...more].join('\n'));
    this.problems = inOrder;
  }
}
