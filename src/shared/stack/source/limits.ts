/** Limits that keep a file from exhausting the client that reads it. `docs/reference/limits.md` lists them. */
import { ConfigError } from '../problems.ts';
import type { SourcePosition, Tree } from './tree.ts';
import { sizeText } from '../../kit/size-text.ts';

const MIB = 2 ** 20;

export const FILE_BYTES_MAX = 16 * MIB;
/** The YAML parser's memory grows with this number, not with the file's size. */
export const FILE_TOKENS_MAX = 2_000_000;
export const NESTING_MAX = 100;
export const INCLUDE_DEPTH_MAX = 100;
const FILE_READS_MAX = 100_000;
/** For all files of a stack together. */
export const VALUES_MAX = 1_000_000;
export const TEXT_MAX = 100 * MIB;

export const countText = (count: number): string =>
  String(count).replaceAll(/\B(?=(?:\d{3})+$)/g, ',');
export const FILE_TOO_LARGE = `the file is larger than the limit of ${sizeText(FILE_BYTES_MAX, 'spaced')}`;

export type Size = { readonly values: number; readonly text: number };

/** With aliases expanded: a shared subtree counts each time it occurs. */
export function sizeOf(root: Tree): Size {
  let [values, text] = [0, 0];
  const visit = (tree: Tree): void => {
    values += 1;
    if (tree.kind === 'text') text += tree.text.length;
    else if (tree.kind === 'list') for (const item of tree.items) visit(item);
    else if (tree.kind === 'entries') {
      for (const [key, { value }] of tree.entries) {
        text += key.length;
        visit(value);
      }
    }
  };
  visit(root);
  return { values, text };
}

/** Counts what the files of one stack expand to. Aliases, variables, `extends` and `include` all multiply input. */
export class Budget {
  #values = 0;
  #text = 0;
  #reads = 0;

  /** @throws ConfigError at `place` once a limit is exceeded, so that reading stops at once */
  spend(place: SourcePosition, { values = 0, text = 0 }: Partial<Size>): void {
    this.#values += values;
    this.#text += text;
    if (this.#values > VALUES_MAX) exceeded(place, `${countText(VALUES_MAX)} values`);
    if (this.#text > TEXT_MAX) exceeded(place, `${sizeText(TEXT_MAX, 'spaced')} of text`);
  }

  /** Counts one use of a file that another file names. @throws ConfigError */
  spendRead(place: SourcePosition): void {
    this.#reads += 1;
    if (this.#reads > FILE_READS_MAX) exceeded(place, `${countText(FILE_READS_MAX)} file reads`);
  }
}

function exceeded(place: SourcePosition, limit: string): never {
  const text =
    `the stack exceeds the limit of ${limit} here, counting each use of an alias, variable or file; ` +
    'remove the repetition or split the stack';
  throw new ConfigError([{ ...place, text }]);
}
