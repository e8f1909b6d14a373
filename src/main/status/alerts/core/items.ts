/** The entries of a message, in a bounded size. */
import { withoutOutput } from '../../../../shared/model/tasks/task-cause.ts';
import { AlertItem } from '../../../../shared/wire/gen/alerts.ts';
import type { OutageAddress, Problem } from '../../../../shared/wire/gen/problems.ts';
import { namedBy, type Timed } from './failures.ts';
import { type Outage, reasonOf } from './outage.ts';
import { clip } from './text.ts';

export const ADDRESSES_MAX = 5;

export const storedAddress = (address: string): string => clip(address, 128);

/**
 * Those that are down come before those that only need a service that is down.
 * @param fresh the names of services and addresses that come first
 */
export function addressesOf(
  { site }: Outage,
  fresh: ReadonlySet<string> = new Set(),
): Pick<AlertItem, 'addresses' | 'dependentAddresses'> {
  const isFresh = ({ name, needs }: OutageAddress): boolean =>
    [name, ...needs].some((each) => fresh.has(each));
  const rank = (address: OutageAddress): number =>
    (isFresh(address) ? 0 : 2) + Math.min(1, address.needs.length);
  const names = site.addresses.toSorted((a, b) => rank(a) - rank(b)).map(({ name }) => name);
  const shown = [...new Set(names)].slice(0, ADDRESSES_MAX);
  const down = new Set(
    site.addresses.flatMap(({ name, needs }) => (needs.length === 0 ? name : [])),
  );
  return {
    addresses: shown.map(storedAddress),
    dependentAddresses: shown.filter((name) => !down.has(name)).map(storedAddress),
  };
}

export function itemOf(problem: Problem | Outage, sinceMs: number): AlertItem {
  const { key, code, kind, name, stack, tasks } = problem;
  return AlertItem.create({
    key,
    code,
    kind,
    name: clip(name, 128),
    stack: clip(stack, 128),
    sinceMs: Math.floor(sinceMs),
    tasks,
    ...('site' in problem && { ...addressesOf(problem), causedBy: problem.causedBy }),
  });
}

export function detailsOf(
  problem: Problem | Outage,
  symptoms: readonly Problem[] = [],
): Pick<AlertItem, 'reason' | 'command' | 'next'> {
  const names = symptoms.map(({ code, kind, name }) => `${kind} ${name} (${code})`).toSorted();
  const affected = names.length === 0 ? '' : `; it affects ${names.join(', ')}`;
  return {
    reason: clip(withoutOutput(problem.reason), 500) + clip(affected, 300),
    command: clip(problem.command, 300),
    next: 'next' in problem ? clip(withoutOutput(problem.next), 500) : '',
  };
}

/** An open outage, as of the failures that its messages have not called down, and with their cause. */
export function grownItem(
  outage: Outage,
  failures: readonly Timed[],
  problems: readonly Problem[],
  hasDetails: boolean,
): AlertItem {
  const services = new Set(failures.map(({ service }) => service.name));
  const cause = problems.find(({ key }) =>
    failures.some(({ service }) => service.causedBy === key),
  );
  const reason = `now also down: ${[...services].join(', ')}; ${reasonOf(outage.site, cause)}`;
  return {
    ...itemOf(outage, Math.min(...failures.map(({ fromMs }) => fromMs))),
    ...addressesOf(outage, new Set(failures.map(({ name }) => name))),
    causedBy: cause?.key ?? outage.causedBy,
    named: namedBy(outage),
    ...(hasDetails && detailsOf({ ...outage, reason })),
  };
}
