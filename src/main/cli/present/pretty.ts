/** The layout of Docker's `inspect --pretty`: tab-aligned values, indented by one space per level. */
import { byAlphabet } from '../../../shared/kit/alphabet.ts';

/** An entry without a value is omitted. */
export type Value = string | number | boolean | undefined;

const TAB = 8;
/** Docker's values begin at the second tab stop. */
const VALUE_AT = 2 * TAB;

/** `Name:`, tabs, value; one space before it for each level. */
export function entry(level: number, name: string, value: Value): readonly string[] {
  if (value === undefined || value === '') return [];
  const title = `${' '.repeat(level)}${name}:`;
  const tabs = Math.max(1, Math.ceil((VALUE_AT - title.length) / TAB));
  return [`${title}${'\t'.repeat(tabs)}${value}`];
}

/** A title over lines; nothing when there are none. */
export const section = (title: string, lines: readonly string[]): readonly string[] =>
  lines.length === 0 ? [] : [`${title}:`, ...lines];

export const labelLines = (
  title: string,
  labels: Readonly<Record<string, string>>,
): readonly string[] =>
  section(
    title,
    Object.entries(labels)
      .toSorted(([a], [b]) => byAlphabet(a, b))
      .map(([key, value]) => ` ${key}${value === '' ? '' : `=${value}`}`),
  );

/** `on-failure` as `On-failure`. */
export const capitalized = (word: string): string => word.charAt(0).toUpperCase() + word.slice(1);
