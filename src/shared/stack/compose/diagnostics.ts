/** What there is to say about a Compose file, each thing where it stands. */
import { nearest } from '../../spec/syntax/words.ts';
import { PROBLEMS_MAX } from '../problems.ts';
import type { SourcePosition, Problem, Tree } from '../source/tree.ts';
import { type Entries, entriesOf } from './trees.ts';

export class Diagnostics {
  /** What is wrong. */
  readonly problems: Problem[] = [];
  /** What cannot be honoured, and what to write instead. */
  readonly notes: Problem[] = [];

  wrong({ file, line, column }: SourcePosition, text: string): void {
    this.problems.push({ file, line, column, text });
  }

  note({ file, line, column }: SourcePosition, text: string): void {
    this.notes.push({ file, line, column, text });
  }

  /** @param instead what to write, where that is known; otherwise what may have been meant is looked for */
  unknown(place: SourcePosition, key: string, known: readonly string[], instead?: string): void {
    const meant = this.#nearest(key, known);
    const guess =
      meant === undefined
        ? 'see docs/reference/compose.md for the valid keys'
        : `did you mean "${meant}"?`;
    this.wrong(place, `unknown key "${key}"; ${instead ?? guess}`);
  }

  /** A name that stands for nothing at the top of the file. */
  missing(place: SourcePosition, name: string, kind: string, known: Entries): void {
    const meant = this.#nearest(name, known.keys());
    const declaration =
      kind === 'services'
        ? 'define it there'
        : `declare it there ("${name}:" alone is enough, with "external: true" if it already exists in the cluster)`;
    const hint = meant === undefined ? declaration : `did you mean "${meant}"?`;
    this.wrong(place, `"${name}" is not defined under the top-level ${kind}; ${hint}`);
  }

  #nearest(word: string, known: Iterable<string>): string | undefined {
    return this.problems.length > PROBLEMS_MAX ? undefined : nearest(word, [...known]);
  }

  lost(place: SourcePosition, key: string, instead: string): void {
    this.note(place, `"${key}" is ignored; ${instead}`);
  }

  /** For a restriction that cannot be applied: ignoring it would allow more than the file does. */
  unenforced(place: SourcePosition, setting: string, instead: string): void {
    this.wrong(place, `cannot enforce "${setting}": it is not supported; ${instead}`);
  }

  /** The keys of a part that the cluster file's reader never sees; it may be left empty. */
  entries(tree: Tree | undefined, expected: string): Entries {
    if (tree?.kind === 'text' || tree?.kind === 'list') this.wrong(tree.place, expected);
    return entriesOf(tree);
  }
}
