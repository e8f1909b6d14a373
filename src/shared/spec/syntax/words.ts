/**
 * Words as a shell splits them: for a flag that gives a whole command line. Quotes and backslashes
 * only; nothing is expanded.
 */
import { SyntaxProblem } from './problem.ts';

export function shellWords(text: string): readonly string[] {
  const words: string[] = [];
  let word: string | undefined;
  let quote = '';
  for (let at = 0; at < text.length; at += 1) {
    const char = text[at] ?? '';
    if (char === '\\' && quote !== "'" && at + 1 < text.length) {
      at += 1;
      const next = text[at] ?? '';
      const kept = quote === '"' && !['"', '\\', '$', '`'].includes(next) ? '\\' : '';
      word = `${word ?? ''}${kept}${next}`;
    } else if (quote !== '') {
      if (char === quote) quote = '';
      else word = `${word ?? ''}${char}`;
    } else if (char === '"' || char === "'") {
      quote = char;
      word ??= '';
    } else if (/\s/.test(char)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else {
      word = `${word ?? ''}${char}`;
    }
  }
  if (quote !== '') throw new SyntaxProblem(`missing closing quote (${quote}) in the command`);
  if (word !== undefined) words.push(word);
  return words;
}

/** Edits from one text to the other: letters put in, taken out or changed. */
export function editDistance(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, at) => at);
  for (let i = 1; i <= from.length; i += 1) {
    const next = [i];
    for (let j = 1; j <= to.length; j += 1) {
      const change = (row[j - 1] ?? 0) + (from[i - 1] === to[j - 1] ? 0 : 1);
      next.push(Math.min((next[j - 1] ?? 0) + 1, (row[j] ?? 0) + 1, change));
    }
    row = next;
  }
  return row[to.length] ?? 0;
}

/** More letters than that are not mistyped in one word. */
const DISTANCE_MAX = 3;
/** A longer text is no mistyped name, and comparing it would take quadratic time. */
const WORD_MAX = 100;

/** The known word that was probably meant; undefined when none is near. */
export function nearest(word: string, known: readonly string[]): string | undefined {
  if (word.length > WORD_MAX) return undefined;
  const ranked = known
    .filter((candidate) => Math.abs(candidate.length - word.length) <= DISTANCE_MAX)
    .map((candidate) => ({ candidate, distance: editDistance(word.toLowerCase(), candidate) }))
    .toSorted((a, b) => a.distance - b.distance);
  const best = ranked[0];
  return best !== undefined && best.distance <= Math.min(DISTANCE_MAX, Math.ceil(word.length / 3))
    ? best.candidate
    : undefined;
}
