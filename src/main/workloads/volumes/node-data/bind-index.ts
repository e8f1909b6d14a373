/** Finds bind mounts by path. Placement does that for every mount of a waiting task's group, after most commits. */
import { WeakCache } from '../../../../shared/kit/weak-cache.ts';
import { enclosingPaths } from '../../../../shared/model/data/data.ts';
import { cleanPath } from '../../../../shared/model/tasks/docker-socket.ts';
import { dataBindsOf } from '../../../../shared/model/data/node-data.ts';
import type { BindRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';
import { bindRecords } from './stored.ts';

type ByPath<T> = ReadonlyMap<string, readonly T[]>;
type RecordIndex = { readonly at: ByPath<BindRecord>; readonly below: ByPath<BindRecord> };

/** By edition of the table of resources. */
const recordIndexes = new WeakCache<object, RecordIndex>();
/** By edition of the table of services. */
const writerIndexes = new WeakCache<object, ByPath<Service>>();

const parentPaths = (path: string): readonly string[] => enclosingPaths(path).slice(1);

function byPath<T>(items: Iterable<T>, pathsOf: (item: T) => readonly string[]): ByPath<T> {
  const index = new Map<string, T[]>();
  for (const item of items)
    for (const path of pathsOf(item)) index.getOrInsertComputed(path, () => []).push(item);
  return index;
}

function recordIndexOf(view: View): RecordIndex {
  let index = recordIndexes.get(view.resources.edition);
  if (index === undefined) {
    const records = bindRecords.all(view).map(({ value }) => value);
    index = {
      at: byPath(records, ({ path }) => [path]),
      below: byPath(records, ({ path }) => parentPaths(path)),
    };
    recordIndexes.set(view.resources.edition, index);
  }
  return index;
}

export const recordsAt = (view: View, path: string): readonly BindRecord[] =>
  recordIndexOf(view).at.get(path) ?? [];

export const recordsAtOrAbove = (view: View, path: string): readonly BindRecord[] =>
  enclosingPaths(path).flatMap((each) => recordsAt(view, each));

export const recordsBelow = (view: View, path: string): readonly BindRecord[] =>
  recordIndexOf(view).below.get(path) ?? [];

const writtenPathsOf = ({ spec }: Service): readonly string[] =>
  dataBindsOf(spec.task).flatMap(({ readonly, source }) => (readonly ? [] : cleanPath(source)));

function writerIndexOf(view: View): ByPath<Service> {
  let index = writerIndexes.get(view.services.edition);
  if (index === undefined) {
    index = byPath(view.services.all(), writtenPathsOf);
    writerIndexes.set(view.services.edition, index);
  }
  return index;
}

/** The services that write to a parent of the path, the nearest first. */
export const writersAbove = (view: View, path: string): readonly Service[] =>
  parentPaths(path).flatMap((parent) => writerIndexOf(view).get(parent) ?? []);
