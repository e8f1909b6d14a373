/**
 * List filters, which use an index where possible and return a stable order.
 *
 * As in SwarmKit, there are two kinds. In most lists, every filter must match one of its values,
 * and names are case-sensitive. Secrets, configs and resources use the union of all name and prefix
 * filters, ignoring case, and then apply the labels.
 */
import type { ObjectKind, ObjectTable, ObjectTypes } from '../../cluster/store/view.ts';

/** The filters of most lists. An empty filter matches everything. */
export type NameFilters = {
  readonly names: readonly string[];
  readonly idPrefixes: readonly string[];
  readonly namePrefixes: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
};

/** Accessors for the filtered fields. */
export type Facets<T> = {
  readonly name: (object: T) => string;
  readonly labels: (object: T) => Readonly<Record<string, string>>;
};

type Annotated = {
  readonly spec: {
    readonly annotations: {
      readonly name: string;
      readonly labels: Readonly<Record<string, string>>;
    };
  };
};

/** Facets of objects that are named in their spec. */
export const ANNOTATIONS: Facets<Annotated> = {
  name: (object) => object.spec.annotations.name,
  labels: (object) => object.spec.annotations.labels,
};

/** Whether `labels` has every wanted key, and its value unless the wanted one is empty. */
export function matchesLabels(
  labels: Readonly<Record<string, string>>,
  wanted: Readonly<Record<string, string>>,
): boolean {
  return Object.entries(wanted).every(
    ([key, value]) => Object.hasOwn(labels, key) && (value === '' || labels[key] === value),
  );
}

/** Whether the filter is empty, or holds the value. */
export function isOneOf<T>(wanted: readonly T[], value: T): boolean {
  return wanted.length === 0 || wanted.includes(value);
}

/** Whether the filter is empty, or has a prefix of the value. */
export function startsWithOneOf(prefixes: readonly string[], value: string): boolean {
  return prefixes.length === 0 || prefixes.some((prefix) => value.startsWith(prefix));
}

/** Whether an object passes filters by name, id and label. */
function matchesNames<T extends { readonly id: string }>(
  object: T,
  filters: NameFilters,
  facets: Facets<T>,
): boolean {
  const name = facets.name(object);
  return (
    isOneOf(filters.names, name) &&
    startsWithOneOf(filters.namePrefixes, name) &&
    startsWithOneOf(filters.idPrefixes, object.id) &&
    matchesLabels(facets.labels(object), filters.labels)
  );
}

/** The objects that match every filter, sorted by ID. */
export function listMatching<K extends ObjectKind>(
  table: ObjectTable<K>,
  filters: NameFilters | undefined,
  facets: Facets<ObjectTypes[K]>,
): readonly ObjectTypes[K][] {
  if (filters === undefined) return inOrder([...table.all()]);
  const candidates = [...(byNames(table, filters) ?? table.all())];
  return inOrder(candidates.filter((object) => matchesNames(object, filters, facets)));
}

/** Candidates from the index of the first non-empty filter; the caller applies the others. */
function byNames<K extends ObjectKind>(
  table: ObjectTable<K>,
  { names, idPrefixes, namePrefixes }: NameFilters,
): Iterable<ObjectTypes[K]> | undefined {
  if (idPrefixes.length > 0) return distinct(idPrefixes.flatMap((p) => table.byIdPrefix(p)));
  // Host names are not unique, so look names up as prefixes.
  const beginnings = names.length > 0 ? names : namePrefixes;
  if (beginnings.length === 0) return undefined;
  return distinct(beginnings.flatMap((beginning) => table.byNamePrefix(beginning)));
}

/** The objects that match any name or prefix and have the wanted labels, sorted by ID. */
export function listUnion<K extends ObjectKind>(
  table: ObjectTable<K>,
  filters: NameFilters | undefined,
  labels: Facets<ObjectTypes[K]>['labels'],
): readonly ObjectTypes[K][] {
  if (filters === undefined) return inOrder([...table.all()]);
  const { names, idPrefixes, namePrefixes } = filters;
  const any = names.length + idPrefixes.length + namePrefixes.length === 0;
  const objects = any
    ? [...table.all()]
    : distinct([
        ...names.flatMap((name) => table.byName(name) ?? []),
        ...namePrefixes.flatMap((prefix) => table.byNamePrefix(prefix)),
        ...idPrefixes.flatMap((prefix) => table.byIdPrefix(prefix)),
      ]);
  return inOrder(objects.filter((object) => matchesLabels(labels(object), filters.labels)));
}

function distinct<T>(objects: readonly T[]): T[] {
  return [...new Set(objects)];
}

/** Sorts by ID, for a deterministic order. */
function inOrder<T extends { readonly id: string }>(objects: readonly T[]): readonly T[] {
  return objects.toSorted((a, b) => (a.id < b.id ? -1 : 1));
}
