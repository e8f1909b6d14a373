/** The `filters` parameter: `{"name":{"web":true}}` from Go clients, `{"name":["web"]}` from the others. */
import { ApiError } from '../errors.ts';
import { parseJson } from '../parse-json.ts';

export class Filters {
  readonly #values: ReadonlyMap<string, readonly string[]>;

  private constructor(values: ReadonlyMap<string, readonly string[]>) {
    this.#values = values;
  }

  static parse(text: string, accepted?: readonly string[]): Filters {
    const parsed = text === '' ? null : parseJson(text);
    if (typeof parsed !== 'object' || Array.isArray(parsed)) throw malformed();
    const values = new Map<string, readonly string[]>();
    for (const [key, value] of Object.entries(parsed ?? {})) {
      values.set(key, valuesOf(value));
      if (accepted?.includes(key) === false) throw new ApiError(400, `invalid filter '${key}'`);
    }
    return new Filters(values);
  }

  has(key: string): boolean {
    return this.#values.has(key);
  }

  /** The values of a key, which are alternatives. Empty if the key is absent. */
  get(key: string): readonly string[] {
    return this.#values.get(key) ?? [];
  }

  /** Whether `labels` has every `name` or `name=value` that is listed under the key. */
  matchesLabels(key: string, labels: Readonly<Record<string, string>>): boolean {
    return this.get(key).every((filter) => {
      const at = filter.indexOf('=');
      const name = at < 0 ? filter : filter.slice(0, at);
      return Object.hasOwn(labels, name) && (at < 0 || labels[name] === filter.slice(at + 1));
    });
  }
}

function valuesOf(value: unknown): readonly string[] {
  if (typeof value !== 'object') throw malformed();
  if (Array.isArray(value)) {
    if (!value.every((each) => typeof each === 'string')) throw malformed();
    return [...new Set(value)];
  }
  if (!Object.values(value ?? {}).every((each) => typeof each === 'boolean')) throw malformed();
  return Object.keys(value ?? {});
}

const malformed = (): ApiError =>
  new ApiError(400, 'invalid filter: expected a JSON object such as {"name":["web"]}');
