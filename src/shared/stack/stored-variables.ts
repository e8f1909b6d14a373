/** The variables that the cluster stores for a stack, during one reading of its files (ENV9). */
import { isComposeSetting } from '../model/variables.ts';

/** A value that is set on this machine, and where. */
export type LocalValue = { readonly value: string; readonly from: 'shell' | 'env-file' };

type Fetched = { readonly stack: string; readonly values: ReadonlyMap<string, string> };

/** Stands in for each value that the caller may not read. */
const HIDDEN = 'hidden';

/**
 * The files name the stack and the cluster, so they are first read without the values. If that reading turns out to
 * need one, the caller fetches them and reads the files again.
 */
export class StoredVariables {
  readonly #stack: string | undefined;
  readonly #values: ReadonlyMap<string, string> | undefined;
  readonly #areHidden: boolean;
  /** Whether the files have `x-skein.variables: cluster`. */
  isRequested = false;
  /** Whether the result depends on values that have not been fetched. */
  isNeeded = false;
  /** The names that the stack's name or context depends on. */
  readonly selecting = new Set<string>();
  /** The names that the files use, and that have another value on this machine. */
  readonly conflicts = new Map<string, LocalValue['from']>();
  /** The names whose stand-in the files have used. */
  readonly hidden = new Set<string>();

  constructor(fetched?: Fetched, areHidden = false) {
    this.#stack = fetched?.stack;
    this.#values = fetched?.values;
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

  valueOf(name: string, local: LocalValue | undefined): string | undefined {
    if (local !== undefined) {
      this.#compare(name, local);
      return local.value;
    }
    if (this.awaits(name)) this.isNeeded = true;
    if (this.#areHidden && this.has(name)) this.hidden.add(name);
    return this.#values?.get(name);
  }

  /** For `env_file: .env`. It takes no value from the shell, so only the env files of the command can conflict. */
  all(ofEnvFiles: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
    if (this.#values === undefined) this.isNeeded = true;
    for (const [name, value] of ofEnvFiles) this.#compare(name, { value, from: 'env-file' });
    return this.#values ?? new Map();
  }

  #compare(name: string, { value, from }: LocalValue): void {
    if (!this.#areHidden && this.has(name) && this.#values?.get(name) !== value)
      this.conflicts.set(name, from);
  }
}
