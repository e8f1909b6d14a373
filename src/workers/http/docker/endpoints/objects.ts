/** What the handlers of the swarm's objects share: filters, versions and bodies. */
import { InvalidBody } from '../../../../shared/docker-api/go-json.ts';
import type { Version } from '../../../../shared/wire/gen/types.ts';
import { ApiError } from '../errors.ts';
import type { Filters } from './filters.ts';
import type { Request } from '../handler.ts';

/** `key` and `key=value` as the control API takes them: an empty value matches any. */
export const labelFilter = (filters: Filters, key = 'label'): Record<string, string> =>
  Object.fromEntries(
    filters.get(key).map((filter) => {
      const [name = '', ...value] = filter.split('=');
      return [name, value.join('=')];
    }),
  );

/** The filters `name`, `id` and `label`, which every list has. */
export const commonFilters = (filters: Filters) => ({
  namePrefixes: filters.get('name'),
  idPrefixes: filters.get('id'),
  labels: labelFilter(filters),
});

/** @throws ApiError 500, as from a Docker Engine, for a word that the enum does not have */
export function enumFilter<T extends number>(
  filters: Filters,
  key: string,
  values: Readonly<Record<string, T>>,
): readonly T[] {
  return filters.get(key).map((word) => {
    const value = values[word.toUpperCase()];
    if (value === undefined) throw new ApiError(500, `Invalid ${key} filter: '${word}'`);
    return value;
  });
}

/** The version that the client read before its update. */
export function versionOf({ query }: Request, kind: string): Version {
  const text = query.get('version');
  const isNumber = /^\d+$/.test(text);
  if (isNumber && Number(text) < 2 ** 64) {
    return { index: Math.min(Number(text), Number.MAX_SAFE_INTEGER) };
  }
  const why = `${JSON.stringify(text)}: ${isNumber ? 'value out of range' : 'invalid syntax'}`;
  throw new ApiError(400, `invalid ${kind} version '${text}': strconv.ParseUint: parsing ${why}`);
}

/** @throws ApiError 400 if the body is malformed or `translate` cannot read it */
export function translated<T>(request: Request, translate: (json: unknown) => T): T {
  try {
    return translate(request.json());
  } catch (error) {
    if (error instanceof InvalidBody) throw new ApiError(400, error.message, { cause: error });
    throw error;
  }
}
