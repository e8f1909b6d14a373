/** Remembers which variables have gone into each text of a project (CHG17). */
import type { SourcePosition } from './source/tree.ts';
import { placeKey } from './unset.ts';

export type VariableUse = {
  readonly name: string;
  /** The text that replaces the variable. Undefined if the variable is set. */
  readonly fallback?: string;
};

/** A setting of a service that depends on variables. */
export type VariableSetting = {
  /** The key of the Compose service, such as `ports`. */
  readonly key: string;
  /** The name of the container's variable, or of the object that the key refers to. */
  readonly item?: string;
  readonly uses: readonly VariableUse[];
};

export type ServiceVariables = {
  /** Its name in the cluster. */
  readonly service: string;
  readonly settings: readonly VariableSetting[];
  /** The names under `environment`, if the service also has an `env_file`. */
  readonly ownKeys?: readonly string[];
};

/** A tracked env file, or the stored variables. */
export type SharedSource = {
  /** The file's path from the project's directory, or `cluster`. */
  readonly source: string;
  /** The variables that a user has removed from it. Only the cluster knows those. */
  readonly removed?: readonly string[];
  /** Its variables that no untracked file and no shell sets too. */
  readonly names: readonly string[];
};

/** Each line of an env file can build on all earlier ones. */
const INHERITED_MAX = 10;

export class VariableUses {
  readonly #byPlace = new Map<string, Map<string, VariableUse>>();
  /** The variables that an env file defines in terms of others. */
  readonly #derived = new Map<string, Map<string, readonly VariableUse[]>>();

  add(place: SourcePosition, use: VariableUse): void {
    const uses = this.#byPlace.getOrInsertComputed(placeKey(place), () => new Map());
    // After `A=${A:-dev}` in an env file, A is set, but only to its default.
    if (uses.get(use.name)?.fallback === undefined) uses.set(use.name, use);
  }

  at(place: SourcePosition): readonly VariableUse[] {
    if (this.#byPlace.size === 0) return [];
    return [...(this.#byPlace.get(placeKey(place))?.values() ?? [])];
  }

  /** Call this for each line of an env file that sets a variable. */
  define(name: string, value: string, place: SourcePosition): void {
    const uses = this.at(place).slice(-INHERITED_MAX);
    if (uses.length > 0) this.#derived.getOrInsertComputed(name, () => new Map()).set(value, uses);
  }

  /** The variables from which an env file has made this value. */
  behind(name: string, value: string | undefined): readonly VariableUse[] {
    return value === undefined ? [] : (this.#derived.get(name)?.get(value) ?? []);
  }
}
