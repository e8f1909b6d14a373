/** Plans services that must run on one node as one unit, when none of them exists yet (DATA24, DATA25). */
import { isJob } from '../../../model/checks/service-checks.ts';
import { concurrencyOf } from '../../../model/data/data-sharing.ts';
import { declaredSpecData } from '../../../model/data/data.ts';
import { constraintsOfAll } from '../../../model/data/stack-copies.ts';
import { needsOf } from '../../../model/depends-on.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import { type Amount, AMOUNTS, amountText, reserved } from '../../../model/placement/reserved.ts';
import { awaitedJobs } from '../../../model/services/releases.ts';
import type { Node } from '../../../wire/gen/objects.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../wire/gen/specs.ts';
import { nodeName } from '../../diagnosis/diagnosis.ts';
import { type Draft, nameOf } from '../draft.ts';
import { getsComposeDefaults } from './compose-defaults.ts';

type Group = readonly ServiceSpec[];

const nameIn = ({ annotations }: ServiceSpec): string => annotations.name;

const shareOf = (spec: ServiceSpec, amount: Amount): number =>
  concurrencyOf(spec) * reserved(spec, amount);

/** Only for several tasks with Compose's defaults. A stack that was removed has run before if its volumes are still there. */
export function isNewGroup(group: Group, { current }: Draft): boolean {
  const names = new Set(group.map(nameIn));
  const keys = new Set(group.flatMap((spec) => declaredSpecData(spec)).map(({ key }) => key));
  return (
    group.reduce((tasks, spec) => tasks + concurrencyOf(spec), 0) > 1 &&
    group.every((spec) => getsComposeDefaults(spec, undefined, current.managers)) &&
    !current.services.some((service) => names.has(nameOf(service))) &&
    !current.volumes?.some(({ name, record }) => keys.has(name) && record?.home !== undefined)
  );
}

/** The most that the group must reserve at one time. A job ends, so it needs room only beside what it depends on. */
function peakOf(group: Group, amount: Amount, { desired }: Draft): number {
  const all = [...desired.services, ...(desired.selection?.pending ?? [])];
  const awaited = new Set(all.flatMap(awaitedJobs));
  const ends = (spec: ServiceSpec): boolean => isJob(spec) || awaited.has(nameIn(spec));
  const sum = (specs: Group): number => specs.reduce((n, spec) => n + shareOf(spec, amount), 0);
  const servers = group.filter((spec) => !ends(spec));
  const withNeeds = (job: ServiceSpec): number => {
    const needed = new Set(needsOf(job.annotations.labels).map(({ name }) => name));
    return sum([job, ...servers.filter((spec) => needed.has(nameIn(spec)))]);
  };
  return Math.max(sum(servers), ...group.filter(ends).map(withNeeds));
}

/** The value of the label with which the leader finds room for the whole group. Undefined if it reserves nothing. */
export function reservationsOf(group: Group, draft: Draft): string | undefined {
  const peaks = AMOUNTS.map((amount) => peakOf(group, amount, draft));
  return peaks.some((peak) => peak > 0) ? peaks.join(',') : undefined;
}

/** Completes a sentence about the group. A member that no node suits even alone waits for one, and says so itself. */
export function whyConstraintsClash(
  group: Group,
  { current: { nodes } }: Draft,
): string | undefined {
  const canRun = (specs: Group): boolean => nodes.some(constraintTest(constraintsOfAll(specs)));
  if (canRun(group) || !group.every((spec) => canRun([spec]))) return undefined;
  const clashing = group.find((_, index) => !canRun(group.slice(0, index + 1)));
  return (
    clashing &&
    `no node that suits the others meets the constraints of ${nameIn(clashing)} (${constraintsOfAll([clashing]).join(', ')}). ` +
      'Change the constraints. For separate data on each node, set "x-skein: { mode: per-node }" on the volume, ' +
      'or "x-skein: { bind_mounts: unpinned }" on the services. If they only read it, mount it with ":ro"'
  );
}

/** Completes a sentence about the group. A node that is down or paused counts, because it may be back soon. */
export function whyNoRoom(group: Group, draft: Draft): string | undefined {
  const { nodes, otherTasks } = draft.current;
  const peaks = AMOUNTS.map((amount) => ({ amount, wanted: peakOf(group, amount, draft) }));
  const shortageOn = (node: Node) =>
    peaks
      .map(({ amount, wanted }) => {
        const taken = otherTasks?.get(node.id)?.reduce((n, spec) => n + reserved(spec, amount), 0);
        const offered = node.description?.resources?.[amount] ?? Infinity;
        return { node, amount, wanted, room: Math.max(0, offered - (taken ?? 0)) };
      })
      .find(({ room, wanted }) => wanted > room);
  const usable = nodes
    .filter(({ spec }) => spec.availability !== NodeSpecAvailability.DRAIN)
    .filter(constraintTest(constraintsOfAll(group)));
  const shortages = usable.flatMap((node) => shortageOn(node) ?? []);
  const [best] = shortages.toSorted((a, b) => b.room / b.wanted - a.room / a.wanted);
  if (best === undefined || shortages.length < usable.length) return undefined;
  const { node, amount, wanted, room } = best;
  const largest = group.reduce((a, b) => (shareOf(b, amount) > shareOf(a, amount) ? b : a));
  return (
    `they reserve ${amountText(amount, wanted)}, and the best node, ${nodeName(node)}, has room for ${amountText(amount, room)}. ` +
    `The largest is ${nameIn(largest)}, with ${amountText(amount, shareOf(largest, amount))}. Lower the reservations, make room, or add a larger node`
  );
}
