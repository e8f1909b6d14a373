/** The order in which Skein stops services on purpose. Clients and the leader both follow it. */
import { stackOf } from './labels.ts';
import type { Task } from '../wire/gen/objects.ts';
import type { Annotations } from '../wire/gen/types.ts';
import { needsOf } from '../model/depends-on.ts';
import { DRAIN_LABEL } from '../model/networks/port-options.ts';
import { parseTimerMs } from '../model/quantities.ts';
import { stopGraceOf } from '../model/services/service-defaults.ts';
import { durationMs } from '../model/time.ts';

type Named = { readonly spec: { readonly annotations: Annotations } };

/** For a task to finish its requests before the stop signal, and for its node to report the end. */
const MARGIN_MS = 90_000;

/**
 * The services that stop before this one: those of its stack that depend on it, directly or through others.
 * Services in a cycle do not wait for each other.
 *
 * @param naming the services whose `depends_on` has this name, which is in lower case
 */
export function stoppedBefore<T extends Named>(
  service: T,
  naming: (name: string) => readonly T[],
): readonly T[] {
  const dependentsOf = (first: T): ReadonlySet<T> => {
    const direct = (each: T): readonly T[] =>
      naming(each.spec.annotations.name.toLowerCase()).filter(
        (other) => stackOf(other) === stackOf(first),
      );
    const found = new Set(direct(first));
    // A set's iterator also visits the entries that are added meanwhile.
    for (const each of found) for (const other of direct(each)) found.add(other);
    return found;
  };
  const dependents = dependentsOf(service);
  const isInCycle = dependents.has(service);
  return [...dependents].filter((other) => !isInCycle || !dependentsOf(other).has(service));
}

/** The `naming` of `stoppedBefore` for a list of services. */
export function namingAmong<T extends Named>(all: readonly T[]): (name: string) => readonly T[] {
  const byNeed = new Map<string, T[]>();
  for (const service of all) {
    for (const { name } of needsOf(service.spec.annotations.labels))
      byNeed.getOrInsert(name.toLowerCase(), []).push(service);
  }
  return (name) => byNeed.get(name) ?? [];
}

/** How long others wait for a task that was told to stop. After that it counts as stuck. */
export const stopLimitMs = (task: Pick<Task, 'spec' | 'serviceAnnotations'>): number =>
  (parseTimerMs(task.serviceAnnotations.labels[DRAIN_LABEL] ?? '') ?? 0) +
  durationMs(stopGraceOf(task.spec)) +
  MARGIN_MS;
