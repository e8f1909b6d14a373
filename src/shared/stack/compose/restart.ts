/** Compose's `restart` key as a restart policy. */
import type { Tree } from '../source/tree.ts';
import type { Diagnostics } from './diagnostics.ts';
import { textsAt, wordOf } from './trees.ts';

/** Swarm's own words are accepted too. */
const CONDITIONS: ReadonlyMap<string, string> = new Map([
  ['no', 'none'],
  ['always', 'any'],
  ['unless-stopped', 'any'],
  ['on-failure', 'on-failure'],
  ['none', 'none'],
  ['any', 'any'],
]);

/** Undefined for an empty value, as from an unset variable. */
export function restartOf(value: Tree, diagnostics: Diagnostics): Tree | undefined {
  const text = wordOf(value);
  if (text === undefined) return value;
  if (text === '') return undefined;
  const [, word = '', attempts] = /^([a-z-]+)(?::(\d+))?$/.exec(text) ?? [];
  const condition = CONDITIONS.get(word);
  if (condition === undefined) {
    const words = '"no", always, unless-stopped, on-failure or on-failure:NUMBER';
    diagnostics.wrong(value.place, `${JSON.stringify(text)} is not a restart policy; use ${words}`);
  }
  const limit = attempts === undefined ? {} : { max_attempts: attempts };
  return textsAt(value.place, { condition: condition ?? 'any', ...limit });
}
