/** The variables that the cluster stores for a stack, during one reading of its files (ENV9). */
import { isComposeSetting, USES_OWN_NAME } from '../model/variables.ts';
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import { ConfigError } from './problems.ts';
import type { Lookup } from './source/env-file.ts';
import { interpolated } from './source/interpolation.ts';
import type { SourcePosition } from './source/tree.ts';

/** A value that is set on this machine, and where. */
export type LocalValue = { readonly value: string; readonly from: 'shell' | 'env-file' };

type LocalLookup = (name: string) => LocalValue | undefined;

type Fetched = {
  readonly stack: string;
  readonly values: ReadonlyMap<string, string>;
  /** Of the values that refer to other variables. */
  readonly templates?: ReadonlyMap<string, string>;
};

type Conflict = {
  readonly from: LocalValue['from'];
  /** The stored variable whose reference uses the name, unless the files use the name itself. */
  readonly through?: string;
};

/** Undefined if a required variable is missing. */
function filled(template: string, valueOf: Lookup): string | undefined {
  try {
    return interpolated(template, { valueOf, missing: () => '', hasShortForm: true });
  } catch (error) {
    if (error instanceof SyntaxProblem) return undefined;
    throw error;
  }
}

/** Stands in for each value that the caller may not read. */
const HIDDEN = 'hidden';

/**
 * The files name the stack and the cluster, so they are first read without the values. If that reading turns out to
 * need one, the caller fetches them and reads the files again.
 */
export class StoredVariables {
  readonly #stack: string | undefined;
  readonly #values: ReadonlyMap<string, string> | undefined;
  readonly #templates: ReadonlyMap<string, string>;
  /** The templates that have not been compared with this machine's values. */
  readonly #unchecked: Map<string, string>;
  readonly #areHidden: boolean;
  /** Whether the files have `x-skein.variables: cluster`. */
  isRequested = false;
  /** Whether the result depends on values that have not been fetched. */
  isNeeded = false;
  /** The names that the stack's name or context depends on. */
  readonly selecting = new Set<string>();
  /** The names that the files use, also through references, and that have another value on this machine. */
  readonly conflicts = new Map<string, Conflict>();
  /** The names whose stand-in the files have used. */
  readonly hidden = new Set<string>();

  constructor(fetched?: Fetched, areHidden = false) {
    this.#stack = fetched?.stack;
    this.#values = fetched?.values;
    this.#templates = fetched?.templates ?? new Map();
    this.#unchecked = new Map(fetched?.templates);
    this.#areHidden = areHidden;
  }

  static ofNames(stack: string, names: readonly string[]): StoredVariables {
    const values = new Map(names.map((name) => [name, HIDDEN]));
    return new StoredVariables({ stack, values }, true);
  }

  has(name: string): boolean {
    return this.#values?.has(name) === true;
  }

  /** Whether the cluster may have a value for a name that this machine lacks. */
  awaits(name: string): boolean {
    return this.#values === undefined && this.#canSupply(name);
  }

  #canSupply(name: string): boolean {
    return !isComposeSetting(name) && !this.selecting.has(name);
  }

  /** How to give a missing variable a value. Without `--stack`, the command could store it for another stack. */
  hintFor(name: string): string {
    return this.#stack !== undefined && this.#canSupply(name)
      ? `store it with "skein env set --stack ${this.#stack} ${name}"`
      : 'set it in the shell or with --env-file';
  }

  valueOf(name: string, localOf: LocalLookup): string | undefined {
    const local = localOf(name);
    if (local !== undefined) {
      this.#compare(name, local);
      return local.value;
    }
    if (this.awaits(name)) this.isNeeded = true;
    if (this.#areHidden && this.has(name)) this.hidden.add(name);
    this.#compareReferences(name, localOf);
    return this.#values?.get(name);
  }

  /**
   * For `env_file: .env`. The shell replaces none of its lines, but counts in their references.
   *
   * @param around what else a reference can mean there: the service's `environment`, and its earlier env files
   * @throws ConfigError
   */
  all(
    ofEnvFiles: ReadonlyMap<string, string>,
    localOf: LocalLookup,
    around: Lookup,
    place: SourcePosition,
  ): ReadonlyMap<string, string> {
    if (this.#values === undefined) this.isNeeded = true;
    for (const [name, value] of ofEnvFiles) this.#compare(name, { value, from: 'env-file' });
    const values = new Map(this.#values);
    for (const [name, template] of this.#templates) {
      this.#compareReferences(name, localOf);
      const local = template.startsWith(USES_OWN_NAME) ? localOf(name) : undefined;
      if (local !== undefined) this.#compare(name, local);
      const inService = filled(template, (each) => this.#storedOf(each) ?? around(each));
      if (inService === filled(template, this.#storedOf)) continue;
      const value = filled(template, around);
      const text = `the stored ${name} requires a variable that has no value`;
      if (value === undefined) throw new ConfigError([{ ...place, text }]);
      values.set(name, value);
    }
    return values;
  }

  /** For comparisons. The only setting of Compose that counts in a template is the stack's name, which no machine changes. */
  readonly #storedOf: Lookup = (name) => (isComposeSetting(name) ? name : this.#values?.get(name));

  #compare(name: string, { value, from }: LocalValue): void {
    if (!this.#areHidden && this.has(name) && this.#values?.get(name) !== value)
      this.conflicts.set(name, { from });
  }

  /** Compose would look up the references of a used value on this machine first, and so might give another value. */
  #compareReferences(through: string, localOf: LocalLookup): void {
    const template = this.#unchecked.get(through);
    if (template === undefined) return;
    this.#unchecked.delete(through);
    const differing = new Map<string, LocalValue>();
    const here = filled(template, (name) => {
      const local = isComposeSetting(name) ? undefined : localOf(name);
      if (local === undefined) this.#compareReferences(name, localOf);
      else if (local.value !== this.#storedOf(name)) differing.set(name, local);
      return local?.value ?? this.#storedOf(name);
    });
    if (here === filled(template, this.#storedOf)) return;
    for (const [name, { from }] of differing) this.conflicts.getOrInsert(name, { from, through });
  }
}
