/**
 * Lists tasks, of which there may be a million.
 *
 * It uses the most selective index, or scans all tasks by ID prefix, and yields to the event loop
 * between pieces. The result is therefore not a snapshot: each task is consistent as of when it was
 * read, and one removed by then is omitted. The response is built from stored bytes; a task is
 * decoded only if a filter requires it.
 */
import { isDirty } from '../../../shared/model/services/dirty.ts';
import { runtimeName, taskName } from '../../../shared/model/names.ts';
import { ListTasksRequestFilters } from '../../../shared/wire/gen/control.ts';
import { Encoded } from '../../../shared/rpc/service.ts';
import type { TaskRow, TaskTable, View } from '../../cluster/store/view.ts';
import { BriefTasks } from './brief-task.ts';
import type { ControlContext } from './context.ts';
import { isOneOf, matchesLabels, startsWithOneOf } from './filters.ts';

/** Time that one piece may take. */
const PIECE_MS = 4;
/** Tasks between clock checks. */
const TASKS_PER_BATCH = 64;

export type ListOptions = {
  /** Aborts the listing when the caller is gone. */
  readonly signal?: AbortSignal;
  readonly pieceMs?: number;
  /** Omits most of each spec. */
  readonly isBrief?: boolean;
};

/** `ListTasksResponse`, encoded, with the tasks in the order of their ids. */
export async function listTasks(
  context: ControlContext,
  filters: ListTasksRequestFilters | undefined,
  { signal, pieceMs = PIECE_MS, isBrief = false }: ListOptions = {},
): Promise<Encoded> {
  const wanted = filters ?? ListTasksRequestFilters.create();
  const answer = new Answer(
    wanted,
    context.store.view((view) => batchesOf(view.tasks, wanted)),
    isBrief ? new BriefTasks() : undefined,
  );
  while (context.store.view((view) => answer.grow(view, pieceMs))) {
    await context.nextTurn();
    signal?.throwIfAborted();
  }
  return new Encoded(answer.bytes());
}

/** Builds the response. Between pieces it holds only IDs and bytes, never rows. */
class Answer {
  readonly #filters: ListTasksRequestFilters;
  readonly #batches: Iterator<Batch>;
  readonly #brief: BriefTasks | undefined;
  /** The encoded output, one part per piece. */
  readonly #parts: Uint8Array[] = [];
  #ids: Iterator<string> = [].values();

  constructor(
    filters: ListTasksRequestFilters,
    batches: readonly Batch[],
    brief: BriefTasks | undefined,
  ) {
    this.#brief = brief;
    this.#filters = filters;
    this.#batches = batches.values();
  }

  /** Continues until the time is up; returns false when no task is left. */
  grow(view: View, pieceMs: number): boolean {
    const untilMs = performance.now() + pieceMs;
    const written: Uint8Array[] = [];
    let id = this.#nextId(view);
    for (let seen = 1; id !== undefined; seen += 1) {
      const row = view.tasks.get(id);
      if (row !== undefined && passes(view, row, this.#filters)) {
        const bytes = this.#brief?.bytes(row) ?? row.toBytes();
        written.push(fieldHeader(bytes.length), bytes);
      }
      if (seen % TASKS_PER_BATCH === 0 && performance.now() >= untilMs) break;
      id = this.#nextId(view);
    }
    this.#parts.push(Buffer.concat(written));
    return id !== undefined;
  }

  #nextId(view: View): string | undefined {
    for (;;) {
      const { done, value } = this.#ids.next();
      if (done !== true) return value;
      const batch = this.#batches.next();
      if (batch.done === true) return undefined;
      this.#ids = inOrder(batch.value(view.tasks)).values();
    }
  }

  bytes(): Uint8Array {
    return Buffer.concat(this.#parts);
  }
}

/** Tag and length of one entry of `ListTasksResponse.tasks`. */
function fieldHeader(length: number): Uint8Array {
  const bytes = [TASKS_TAG];
  let rest = length;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) | 0x80);
  bytes.push(rest);
  return Uint8Array.from(bytes);
}

/** Field 1, length-delimited. */
const TASKS_TAG = 0x0a;

/** Returns candidate task IDs. All IDs of a batch sort before those of the next. */
type Batch = (tasks: TaskTable) => readonly string[];

/** An index is used up to this many matches; beyond that, all tasks are scanned. */
const INDEXED_MAX = 10_000;

function batchesOf(tasks: TaskTable, filters: ListTasksRequestFilters): readonly Batch[] {
  const byIndex = indexed(tasks, filters);
  if (byIndex !== undefined) {
    const ids = byIndex();
    return [() => ids];
  }
  const mayBegin = (beginning: string): boolean =>
    filters.idPrefixes.length === 0 ||
    filters.idPrefixes.some(
      (prefix) => prefix.startsWith(beginning) || beginning.startsWith(prefix),
    );
  return inOrder(tasks.idBeginnings())
    .filter(mayBegin)
    .map((beginning) => (table) => beginningWith(table, beginning));
}

/** A one-character ID is also a prefix of other IDs, which must be excluded. */
function beginningWith(tasks: TaskTable, beginning: string): readonly string[] {
  const ids = idsOf(tasks.byIdPrefix(beginning));
  return ids.filter((id) => id.slice(0, 2) === beginning);
}

/** The most selective index; undefined if none applies or all match too many tasks. */
function indexed(
  tasks: TaskTable,
  { serviceIds, nodeIds, desiredStates }: ListTasksRequestFilters,
): (() => readonly string[]) | undefined {
  const choices = [
    {
      count: total(serviceIds, (id) => tasks.countByService(id)),
      ids: () => serviceIds.flatMap((id) => idsOf(tasks.byService(id))),
    },
    {
      count: total(nodeIds, (id) => tasks.countByNode(id)),
      ids: () => nodeIds.flatMap((id) => idsOf(tasks.byNode(id))),
    },
    {
      count: total(desiredStates, (state) => tasks.countByDesiredState(state)),
      ids: () => desiredStates.flatMap((state) => idsOf(tasks.byDesiredState(state))),
    },
  ];
  const best = choices.toSorted((a, b) => a.count - b.count).at(0);
  return best !== undefined && best.count <= INDEXED_MAX ? best.ids : undefined;
}

/** Sums over the filter's values; Infinity for an empty filter. */
function total<T>(values: readonly T[], count: (value: T) => number): number {
  return values.length === 0 ? Infinity : values.reduce((sum, value) => sum + count(value), 0);
}

const idsOf = (rows: readonly TaskRow[]): readonly string[] => rows.map((row) => row.id);

/** Sorts and removes duplicates. */
function inOrder(ids: readonly string[]): readonly string[] {
  return [...new Set(ids)].toSorted((a, b) => (a < b ? -1 : 1));
}

/** Checks the cheapest filters first. */
function passes(view: View, row: TaskRow, filters: ListTasksRequestFilters): boolean {
  return (
    isOneOf(filters.serviceIds, row.serviceId) &&
    isOneOf(filters.nodeIds, row.nodeId) &&
    isOneOf(filters.desiredStates, row.desiredState) &&
    startsWithOneOf(filters.idPrefixes, row.id) &&
    passesShared(row, filters) &&
    passesName(row, filters) &&
    (!filters.upToDate || isUpToDate(view, row))
  );
}

function passesShared(row: TaskRow, { labels, runtimes }: ListTasksRequestFilters): boolean {
  if (runtimes.length === 0 && Object.keys(labels).length === 0) return true;
  const { spec, serviceAnnotations } = row.shared();
  return isOneOf(runtimes, runtimeName(spec)) && matchesLabels(serviceAnnotations.labels, labels);
}

function passesName(row: TaskRow, { names, namePrefixes }: ListTasksRequestFilters): boolean {
  if (names.length === 0 && namePrefixes.length === 0) return true;
  const name = taskName(row.toTask());
  return isOneOf(names, name) && startsWithOneOf(namePrefixes, name);
}

function isUpToDate(view: View, row: TaskRow): boolean {
  const service = view.services.get(row.serviceId);
  return service !== undefined && !isDirty(service, row, view.nodes.get(row.nodeId));
}
