/** The query string of a request. Unknown parameters are ignored. */
import { Filters } from './endpoints/filters.ts';

const FALSE = new Set(['', '0', 'no', 'false', 'none']);

export class Query {
  /** As the client sent it, without the question mark. */
  readonly raw: string;
  #parsed: URLSearchParams | undefined;

  constructor(raw: string) {
    this.raw = raw;
  }

  /** The first value, or an empty string. */
  get(name: string): string {
    return (this.#parsed ??= new URLSearchParams(this.raw)).get(name) ?? '';
  }

  /** Docker's rule: every value is true except an empty one, `0`, `no`, `false` and `none`, in any case. */
  flag(name: string): boolean {
    return !FALSE.has(this.get(name).trim().toLowerCase());
  }

  /**
   * @param accepted the keys that the endpoint knows; all keys if omitted
   * @throws ApiError 400 if `filters` is malformed or has another key
   */
  filters(accepted?: readonly string[]): Filters {
    return Filters.parse(this.get('filters'), accepted);
  }
}
