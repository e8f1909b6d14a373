/** Writes what a file says into a service's spec. What is wrong is told with its place, and the rest goes on. */
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { type List, withItems } from '../spec/lists.ts';
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import type { Value } from '../spec/values.ts';
import type { Names } from './source/shapes.ts';
import type { Path } from './source/tree.ts';

/** A list as shapes read it: what is wrong in it is undefined, and was told. */
type Written<T> = readonly (T | undefined)[];

/** Paths begin below the service. */
export class SpecWriter {
  #spec: ServiceSpec;
  readonly problem: (path: Path, text: string) => void;

  constructor(spec: ServiceSpec, problem: SpecWriter['problem']) {
    this.#spec = spec;
    this.problem = problem;
  }

  get spec(): ServiceSpec {
    return this.#spec;
  }

  /** What `read` gives; undefined when it has a problem, which stands at `path`. */
  at<T>(path: Path, read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      this.problem(path, error.message);
      return undefined;
    }
  }

  edit(path: Path, edit: (spec: ServiceSpec) => ServiceSpec): void {
    this.#spec = this.at(path, () => edit(this.#spec)) ?? this.#spec;
  }

  /** A value, or the text that is written for it. */
  set<T>({ read, set }: Value<T>, value: NoInfer<T> | string | undefined, ...path: Path): void {
    if (value === undefined) return;
    this.edit(path, (spec) => set(spec, typeof value === 'string' ? read(value) : value));
  }

  /** The items of a list, each read at its own place. */
  items<T, Item>(
    written: Written<T> | undefined,
    path: Path,
    read: (each: T) => readonly Item[],
  ): readonly Item[] {
    return (written ?? []).flatMap((each, at) =>
      each === undefined ? [] : (this.at([...path, at], () => read(each)) ?? []),
    );
  }

  /** All at once, so that a long list costs no more than its length. */
  add<Item>(list: List<Item>, items: readonly Item[]): void {
    if (items.length > 0) this.#spec = withItems(list, this.#spec, items);
  }

  /** Items that are written as texts; one alone needs no list. */
  addTexts<Item>(list: List<Item>, texts: string | Written<string> | undefined, key: string): void {
    this.add(list, this.items(typeof texts === 'string' ? [texts] : texts, [key], list.read));
  }

  /** Items that are written as texts, or in a long form. */
  addForms<Keys extends object, Item>(
    list: List<Item>,
    forms: Written<string | Keys> | undefined,
    key: string,
    from: (keys: Keys) => Item,
  ): void {
    const read = (form: string | Keys): readonly Item[] =>
      typeof form === 'string' ? list.read(form) : [from(form)];
    this.add(list, this.items(forms, [key], read));
  }

  /** Items that are written as `NAME: VALUE`; a name without a value is the text of one. */
  addNamed<T, Item>(
    list: List<Item>,
    names: Names<T | null> | undefined,
    path: Path,
    from: (name: string, value: T) => Item,
  ): void {
    const items = [...(names ?? [])].flatMap(([name, value]) => {
      if (value === undefined) return [];
      return (
        this.at([...path, name], () => (value === null ? list.read(name) : [from(name, value)])) ??
        []
      );
    });
    this.add(list, items);
  }
}
