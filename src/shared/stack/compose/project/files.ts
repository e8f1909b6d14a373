/** The YAML files of a Compose project. Each is parsed once, however often it is included or extended. */
import type { Outside } from '../../outside.ts';
import { ConfigError } from '../../problems.ts';
import { textOf } from '../../source/encoding.ts';
import type { SourcePosition, Problem, Tree } from '../../source/tree.ts';
import { documentsOf } from '../../source/yaml.ts';
import { ownKeyProblems } from './own-key.ts';

export type Source = { readonly path: string; readonly bytes: Uint8Array };

export class Files {
  readonly #outside: Outside;
  readonly #problems: Problem[];
  readonly #parsed = new Map<string, readonly Tree[]>();

  constructor(outside: Outside, problems: Problem[]) {
    this.#outside = outside;
    this.#problems = problems;
  }

  /** Its documents, which merge as files do. @throws ConfigError if it is not YAML, or misspells `x-skein` */
  parse({ path, bytes }: Source): readonly Tree[] {
    const { tree, later, isBroken, problems } = documentsOf(textOf(bytes, path), path);
    if (isBroken) throw new ConfigError(problems);
    const documents = [tree, ...later];
    const misspelled = documents.flatMap((each) => [...ownKeyProblems(each)]);
    // Such a key may be meant to choose the stack, its variables or the cluster, so no command can go on.
    if (misspelled.length > 0) throw new ConfigError([...problems, ...misspelled]);
    for (const problem of problems) this.#problems.push(problem);
    return documents;
  }

  /** The file that is named at `place`. @throws SyntaxProblem if it cannot be read */
  named(path: string, place: SourcePosition): readonly Tree[] {
    const key = this.#outside.pathOf(path);
    this.#outside.namedSources.add(path);
    const trees =
      this.#parsed.get(key) ?? this.parse({ path, bytes: this.#outside.file(path, place) });
    this.#parsed.set(key, trees);
    return trees;
  }
}
