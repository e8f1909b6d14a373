/** Puts an outage into words, with a part for each cause (PRB113). */
import { byAlphabet } from '../../../../shared/kit/alphabet.ts';
import { stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { classOf, isCrash } from '../../../../shared/model/monitoring/problems.ts';
import { mayStillRunTasks } from '../../../../shared/model/nodes/node-status.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { type Problem, SiteOutage } from '../../../../shared/wire/gen/problems.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { Volume } from '../../../workloads/volumes/moves/groups.ts';
import { volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { type Down, nameOf } from './down.ts';
import { awaitedNodeId, nodeOutlook } from './node-outlook.ts';
import { isStarting, serviceOutlook } from './service-outlook.ts';
import { addressesOf } from './sites.ts';

/** A service with addresses, and those among it and its needs that are down. */
type Hit = { readonly service: Service; readonly down: readonly Down[] };

const byName = (a: Pick<Hit, 'service'>, b: Pick<Hit, 'service'>): number =>
  byAlphabet(nameOf(a), nameOf(b));

export const isOfEndpoints = ({ code }: Problem): boolean =>
  classOf(code).effect === 'fails-routes' || code === 'port-closed' || code === 'port-not-served';

function mainCause(down: readonly Down[], problems: readonly Problem[]): Problem | undefined {
  const found = new Set(down.map(({ cause }) => cause));
  const causes = problems.filter((problem) => found.has(problem));
  return causes.find(({ code }) => code !== 'not-ready') ?? causes[0];
}

/** The addresses, services and times of some of an outage's services. */
function factsOf(sites: readonly Hit[], down: readonly Down[], cause: Problem | undefined) {
  const ids = new Set(down.map(({ service }) => service.id));
  return {
    addresses: sites.toSorted(byName).flatMap((site) => {
      const needed = site.down.filter(({ service }) => ids.has(service.id)).toSorted(byName);
      const needs = ids.has(site.service.id) ? [] : needed.map(nameOf);
      const names = needed.length === 0 ? [] : addressesOf(site.service);
      return names.map((name) => ({ name, service: nameOf(site), needs }));
    }),
    services: down.map((each) => ({
      name: nameOf(each),
      since: timestampOf(Math.round(each.sinceMs)),
      causedBy: each.cause?.key ?? '',
      operation: each.operation,
    })),
    since: timestampOf(Math.round(Math.min(...down.map(({ sinceMs }) => sinceMs)))),
    causedBy: cause?.key ?? '',
    operation: down.every(({ operation }) => operation !== '') ? (down[0]?.operation ?? '') : '',
  };
}

const volumesOf = (view: View, down: readonly Down[]): Volume[] => {
  const names = new Set(down.map(nameOf));
  return volumeRecords
    .all(view)
    .filter(({ value }) => value.users.some(({ service }) => names.has(service)))
    .toSorted((a, b) => byAlphabet(a.value.name, b.value.name));
};

type Group = { readonly nodeId: string | undefined; readonly down: readonly Down[] };

/** The services that wait for one node are a group, and so are those of one other cause, and those that only start. */
function groupsOf(view: View, down: readonly Down[], own: readonly Down[]): Group[] {
  const awaited = new Map(
    down.map((each) => [
      each.service.id,
      awaitedNodeId(view, each, own.includes(each) ? volumesOf(view, [each]) : []),
    ]),
  );
  const nodeIdOf = ({ service, cause }: Down): string | undefined =>
    awaited.get(service.id) ?? awaited.get(cause?.objectId ?? '');
  const groups = Map.groupBy(
    down,
    (each) => nodeIdOf(each) ?? (isStarting(each.cause) ? each.operation : each.cause),
  );
  return Array.from(groups.values(), (members) => ({
    nodeId: members[0] && nodeIdOf(members[0]),
    down: members,
  }));
}

function isUnconfirmed(view: View, { nodeId, down }: Group, problems: readonly Problem[]): boolean {
  const node = view.nodes.get(nodeId ?? '');
  if (node === undefined || !mayStillRunTasks(node)) return false;
  const ids = new Set(down.map(({ service }) => service.id));
  return !problems.some(
    (each) => ids.has(each.objectId) && (isOfEndpoints(each) || isCrash(each.code)),
  );
}

const hasOwnAddress = ({ addresses }: SiteOutage): boolean =>
  addresses.some(({ needs }) => needs.length === 0);

const byUrgency = (a: SiteOutage, b: SiteOutage): number =>
  Number(a.recovers) - Number(b.recovers) ||
  Number(hasOwnAddress(b)) - Number(hasOwnAddress(a)) ||
  millisOf(a.since) - millisOf(b.since);

/** @param problems the most important first */
export function described(
  view: View,
  key: string,
  sites: readonly Hit[],
  problems: readonly Problem[],
): SiteOutage {
  const stack = sites.map(({ service }) => stackOf(service)).find(Boolean) ?? '';
  const byId = new Map(sites.flatMap((site) => site.down).map((each) => [each.service.id, each]));
  const all = [...byId.values()].toSorted(byName);
  // A stack's token reads this, so it has no details of another stack's services.
  const isOwn = ({ service }: Down): boolean => (stackOf(service) ?? '') === stack;
  const [policy] = stack === '' ? [] : volumePolicies.find(view, stackPolicyName(stack));
  const common = {
    key,
    name: stack || sites.map(nameOf).join(),
    stack,
    expendable: policy?.value.coverage?.expendable === true,
  };
  const partOf = (group: Group): SiteOutage => {
    const { nodeId, down } = group;
    const [own, cause] = [down.filter(isOwn), mainCause(down, problems)];
    const { next, ...outlook } =
      nodeId === undefined
        ? serviceOutlook(view, { down, own, cause, stack })
        : nodeOutlook(view, { nodeId, down, own, volumes: volumesOf(view, own), problems });
    return SiteOutage.create({
      ...common,
      ...factsOf(sites, down, cause),
      ...outlook,
      next: next.map((parts) => ({ parts })),
      unconfirmed: isUnconfirmed(view, group, problems),
    });
  };
  const parts = groupsOf(view, all, all.filter(isOwn)).map(partOf).toSorted(byUrgency);
  return SiteOutage.create({
    ...common,
    ...factsOf(sites, all, mainCause(all, problems)),
    cause: parts[0]?.cause ?? [],
    next: parts.flatMap(({ next }) => next),
    failoverVolumes: parts.flatMap(({ failoverVolumes }) => failoverVolumes),
    recovers: parts.every(({ recovers }) => recovers),
    unconfirmed: parts.every(({ unconfirmed }) => unconfirmed),
    parts,
  });
}
