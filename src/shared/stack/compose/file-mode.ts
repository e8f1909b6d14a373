/** File modes in a Compose file, which people write in octal and programs print in decimal. */
import type { Tree } from '../source/tree.ts';
import { textAt, wordOf } from './trees.ts';

/**
 * `0440`, `440` and `288` are the same mode. Without a leading zero, a number is octal if it reads as permissions
 * that somebody would grant, with the most for the owner, and decimal otherwise.
 */
export function octal(mode: Tree): Tree {
  const text = wordOf(mode) ?? '';
  const [, owner, group = '', others = ''] = /^[1-7]?([4-7])([04-7])([04-7])$/.exec(text) ?? [];
  const isOctal = owner !== undefined && owner >= group && group >= others;
  if (isOctal || !/^[1-9]\d*$/.test(text)) return mode;
  return textAt(mode.place, `0${Number(text).toString(8)}`);
}
