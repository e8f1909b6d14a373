/**
 * Orders the changes of services so that the control API accepts each one.
 *
 * A service comes after those that it depends on, so no circle arises that the files do not have. It also comes
 * after those that give up a port for it. Where that is impossible, as when two services exchange ports, the
 * holder releases the port in an update of its own.
 */
import { deepEqual } from '../../kit/deep-equal.ts';
import { conflictingKeys, requestedPorts } from '../../model/checks/conflict-checks.ts';
import { needsOf } from '../../model/depends-on.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { nameOf } from './draft.ts';
import { holdersOf, keepsAny } from './plan/ports.ts';

export type Transition = {
  /** `other` is a service that is not in the files and stays. */
  readonly role: 'created' | 'updated' | 'unchanged' | 'removed' | 'other';
  readonly before: Service | undefined;
  /** With its new spec and the allocated ports that it keeps. For a removed service, as before. */
  readonly after: Service;
};

export type Move =
  | { readonly what: 'apply'; readonly transition: Transition }
  | {
      readonly what: 'release' | 'await';
      readonly transition: Transition;
      /** The ports that other services take over, by `holderKey`. */
      readonly ports: ReadonlySet<string>;
    };

export const isChanging = ({ role }: Transition): boolean =>
  role === 'created' || role === 'updated';

type Entry = {
  readonly transition: Transition;
  readonly needs: Entry[];
  /** Those that hold a port which this one takes over. */
  readonly holders: Set<Entry>;
  /** The ports that others take from this one. */
  readonly given: Set<string>;
  /** Entries that wait until this one is applied, and those that wait until its ports are free. */
  readonly dependents: Entry[];
  readonly takers: Entry[];
  /** How many needs and holders it still waits for. */
  open: number;
  isReached: boolean;
  isFreed: boolean;
  isAwaited: boolean;
};

/** Removed services appear only if another service takes over one of their ports. */
export function orderOf(transitions: readonly Transition[]): readonly Move[] {
  const entries = graphOf(transitions);
  const order = new Order();
  for (const entry of entries.filter(({ given }) => given.size > 0)) {
    const { role, before, after } = entry.transition;
    if (role === 'removed') order.apply(entry);
    else if (before !== undefined && keepsAny(before, after.spec, entry.given)) {
      order.release(entry);
      order.awaitPorts(entry);
    }
  }
  const sorted = neededFirst(entries.filter(({ transition }) => transition.role !== 'removed'));
  for (const entry of sorted) {
    entry.isReached = true;
    if (entry.open === 0) order.apply(entry);
  }
  // The first entry that is left waits for ports alone, since all that it depends on come before it.
  for (const entry of sorted) {
    for (const holder of entry.holders) if (!holder.isFreed) order.release(holder);
  }
  return order.moves;
}

/** Each move is followed by those that were waiting for it. */
class Order {
  readonly moves: Move[] = [];

  apply(entry: Entry): void {
    this.#applyAll([entry]);
  }

  release(holder: Entry): void {
    this.moves.push({ what: 'release', transition: holder.transition, ports: holder.given });
    this.#applyAll(free(holder));
  }

  awaitPorts(holder: Entry): void {
    const { transition, given: ports, isAwaited } = holder;
    if (isAwaited || transition.role === 'removed') return;
    holder.isAwaited = true;
    this.moves.push({ what: 'await', transition, ports });
  }

  #applyAll(queue: Entry[]): void {
    for (const entry of queue) {
      for (const holder of entry.holders) this.awaitPorts(holder);
      this.moves.push({ what: 'apply', transition: entry.transition });
      for (const next of [...unblock(entry.dependents), ...free(entry)]) queue.push(next);
    }
  }
}

/** Returns the entries that can be applied now. */
function unblock(waiting: readonly Entry[]): Entry[] {
  return waiting.filter((entry) => {
    entry.open -= 1;
    return entry.open === 0 && entry.isReached;
  });
}

function free(holder: Entry): Entry[] {
  if (holder.isFreed) return [];
  holder.isFreed = true;
  return unblock(holder.takers);
}

function graphOf(transitions: readonly Transition[]): readonly Entry[] {
  const entries = transitions.map((transition): Entry => ({
    transition,
    needs: [],
    holders: new Set(),
    given: new Set(),
    dependents: [],
    takers: [],
    open: 0,
    isReached: false,
    isFreed: false,
    isAwaited: false,
  }));
  const staying = entries.filter(({ transition }) => transition.role !== 'removed');
  const byName = new Map(
    staying.map((each) => [nameOf(each.transition.after).toLowerCase(), each]),
  );
  const holders = holdersOf(entries, ({ transition }) => transition.before);
  for (const entry of staying) {
    const { spec } = entry.transition.after;
    for (const { name } of needsOf(spec.annotations.labels)) {
      const needed = byName.get(name.toLowerCase());
      if (needed === undefined) continue;
      entry.needs.push(needed);
      needed.dependents.push(entry);
    }
    const keys = takesPorts(entry.transition) ? requestedPorts(spec).flatMap(conflictingKeys) : [];
    for (const key of keys) {
      for (const holder of holders(key).filter((each) => each !== entry)) {
        entry.holders.add(holder);
        holder.given.add(key);
      }
    }
    for (const holder of entry.holders) holder.takers.push(entry);
    entry.open = entry.needs.length + entry.holders.size;
  }
  return entries;
}

/** Whether the control API checks its ports (CTL6). */
export const takesPorts = (transition: Transition): boolean =>
  isChanging(transition) &&
  (transition.before === undefined ||
    !deepEqual(transition.before.spec.endpoint, transition.after.spec.endpoint));

/** The allocator takes the numbers of unnumbered ports from this range (AL25). */
const namesDynamicPort = ({ transition }: Entry): boolean =>
  takesPorts(transition) &&
  requestedPorts(transition.after.spec).some(
    ({ publishedPort }) => publishedPort >= 30_000 && publishedPort <= 32_767,
  );

/** In the order of the files where possible. A service that names a port of the dynamic range claims it early. */
function neededFirst(entries: readonly Entry[]): readonly Entry[] {
  const seen = new Set<Entry>();
  const sorted: Entry[] = [];
  for (const root of [...entries.filter(namesDynamicPort), ...entries]) {
    if (seen.has(root)) continue;
    seen.add(root);
    // Not recursive: a chain of dependencies may be longer than the call stack is deep.
    const path = [{ entry: root, rest: root.needs.values() }];
    for (let last = path.at(-1); last !== undefined; last = path.at(-1)) {
      const next = last.rest.next().value;
      if (next === undefined) {
        sorted.push(last.entry);
        path.pop();
      } else if (!seen.has(next)) {
        seen.add(next);
        path.push({ entry: next, rest: next.needs.values() });
      }
    }
  }
  return sorted;
}
