/** Compose's `restart` key as a restart policy. */
import type { Tree } from '../source/tree.ts';
import type { Diagnostics } from './diagnostics.ts';
import { entriesOf, textAt, textsAt, withEntries, wordOf } from './trees.ts';

/** Swarm's own words are accepted too. */
const CONDITIONS: ReadonlyMap<string, string> = new Map([
  ['no', 'none'],
  ['always', 'any'],
  ['unless-stopped', 'any'],
  ['on-failure', 'on-failure'],
  ['none', 'none'],
  ['any', 'any'],
]);

/** Compose also accepts the words of `restart` as the condition of `deploy.restart_policy`. */
export function restartPolicyOf(policy: Tree): Tree {
  const entry = entriesOf(policy).get('condition');
  const condition = CONDITIONS.get(wordOf(entry?.value) ?? '');
  if (entry === undefined || condition === undefined) return policy;
  const value = textAt(entry.value.place, condition);
  return withEntries(policy, [['condition', { ...entry, value }]]);
}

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
