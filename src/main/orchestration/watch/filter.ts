/** Turns the entries of a watch request into a predicate, by SwarmKit's rules and with its error texts. */
import type { SelectBy, WatchRequestWatchEntry } from '../../../shared/wire/gen/watch.ts';
import { invalidArgument } from '../../../shared/rpc/refusals.ts';
import { KINDS } from '../../cluster/store/schema.ts';
import type { Kind } from '../../cluster/store/view.ts';
import { annotationsOf, type WatchEvent } from './event.ts';

export type EventFilter = (event: WatchEvent) => boolean;

/** Every event is compared with every entry. */
export const ENTRIES_MAX = 1000;

/** Create, update and remove. */
const ALL_ACTIONS = 0b111;

type Selector = NonNullable<SelectBy['by']>;
/** An entry may have one selector of each family. */
type Check = { readonly family: string; readonly passes: EventFilter };

/** Entries are alternatives; the selectors of one entry must all match. @throws RpcError InvalidArgument */
export function filterOf(entries: readonly WatchRequestWatchEntry[]): EventFilter {
  if (entries.length > ENTRIES_MAX) {
    throw invalidArgument(
      `cannot watch ${entries.length} entries: the limit is ${ENTRIES_MAX} per request; watch the whole kind instead`,
    );
  }
  const filters = entries.map(entryFilter);
  return (event) => filters.some((passes) => passes(event));
}

function entryFilter({ kind: named, action, filters }: WatchRequestWatchEntry): EventFilter {
  if (named === '') throw invalidArgument('no kind of object specified');
  if ((action & ALL_ACTIONS) === 0) throw invalidArgument('unrecognized action');
  // Any other word is a kind of resource, "resource" included.
  const kind = KINDS.find((known) => known === named && known !== 'resource') ?? 'resource';
  const checks = filters.flatMap(({ by }) => (by && checkOf(kind, by)) ?? []);
  if (new Set(checks.map(({ family }) => family)).size < checks.length) {
    throw invalidArgument('conflicting filters specified');
  }
  return (event) =>
    event.kind === kind &&
    (event.action & action) !== 0 &&
    (kind !== 'resource' || event.fields.resourceKind === named) &&
    checks.every(({ passes }) => passes(event));
}

/** Undefined for a selector that does not apply to the kind, which is ignored. */
function checkOf(kind: Kind, by: Selector): Check | undefined {
  const common = commonCheck(by);
  if (common !== undefined) return common;
  const passes = kind === 'task' ? taskCheck(by) : otherCheck(kind, by);
  return passes && { family: by.case, passes };
}

function commonCheck(by: Selector): Check | undefined {
  const isPrefix = by.case.endsWith('Prefix');
  const matches = (text: string, wanted: string): boolean =>
    isPrefix ? text.startsWith(wanted) : text === wanted;
  if (by.case === 'id' || by.case === 'idPrefix') {
    return { family: 'id', passes: ({ fields }) => matches(fields.id, by.value) };
  }
  if (by.case === 'name' || by.case === 'namePrefix') {
    return { family: 'name', passes: (event) => matches(annotationsOf(event).name, by.value) };
  }
  if (by.case !== 'custom' && by.case !== 'customPrefix') return undefined;
  const { index, value } = by.value;
  return {
    family: 'custom',
    passes: (event) =>
      annotationsOf(event).indices.some(({ key, val }) => key === index && matches(val, value)),
  };
}

function taskCheck(by: Selector): EventFilter | undefined {
  if (by.case === 'serviceId') return ({ fields }) => fields.serviceId === by.value;
  if (by.case === 'nodeId') return ({ fields }) => fields.nodeId === by.value;
  if (by.case === 'desiredState') return ({ fields }) => fields.desiredState === by.value;
  if (by.case !== 'slot') return undefined;
  const { serviceId, slot } = by.value;
  return ({ fields }) => fields.serviceId === serviceId && fields.slot === slot;
}

function otherCheck(kind: Kind, by: Selector): EventFilter | undefined {
  if (kind === 'node' && by.case === 'role') return ({ fields }) => fields.role === by.value;
  if (kind === 'node' && by.case === 'membership') {
    return ({ fields }) => fields.membership === by.value;
  }
  if (kind === 'resource' && by.case === 'kind') {
    return ({ fields }) => fields.resourceKind === by.value;
  }
  return undefined;
}
