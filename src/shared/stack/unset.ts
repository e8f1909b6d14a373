/** Remembers which texts of a project lack a part because a variable is not set (CHG8). */
import type { SourcePosition } from './source/tree.ts';

/** A value of a stack that would be longer if its variables were set. */
export type UnsetValue = {
  /** An `env_file` is optional and missing, so any variable of the service may be affected. */
  readonly kind: 'environment' | 'env_file' | 'command' | 'entrypoint' | 'secret' | 'config';
  /** The name of the service, secret or config in the cluster. */
  readonly object: string;
  /** For `environment`, the container's variable. */
  readonly key?: string;
  /** The variables that are not set, or the missing files. */
  readonly missing: readonly string[];
};

export const placeKey = ({ file, line, column }: SourcePosition): string =>
  `${line}:${column}:${file}`;

/** A message names only the first few. */
const PER_PLACE_MAX = 10;

export class UnsetPlaces {
  readonly #byPlace = new Map<string, Set<string>>();
  /** The variables that an env file defines in terms of unset ones. */
  readonly #derived = new Map<string, { value: string; missing: readonly string[] }>();

  add(place: SourcePosition, name: string): void {
    const names = this.#byPlace.getOrInsertComputed(placeKey(place), () => new Set());
    if (names.size < PER_PLACE_MAX) names.add(name);
  }

  at(place: SourcePosition): readonly string[] {
    return this.#byPlace.size === 0 ? [] : [...(this.#byPlace.get(placeKey(place)) ?? [])];
  }

  /** Call this for each line of an env file that sets a variable. */
  readonly define = (name: string, value: string, place: SourcePosition): void => {
    const missing = this.at(place);
    if (missing.length > 0) this.#derived.set(name, { value, missing });
  };

  /** The unset variables from which an env file has made this value. */
  behind(name: string, value: string | undefined): readonly string[] {
    const derived = this.#derived.get(name);
    return derived !== undefined && derived.value === value ? derived.missing : [];
  }
}
