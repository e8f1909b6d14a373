/** Keeps data that has no node yet with the other data of its group (DATA4). */
import { WeakCache } from '../../../shared/kit/weak-cache.ts';
import { groupNameOf, nodesOfGroup } from '../../../shared/model/data-groups.ts';
import { type Claimant, claimantOfSlot, isOnNode, isSameData } from '../../../shared/model/data.ts';
import { replicasShare } from '../../../shared/model/data-sharing.ts';
import { isAvailable } from '../../../shared/model/node-status.ts';
import { CAUSE_WORDS } from '../../../shared/model/task-cause.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { View } from '../../store/view.ts';
import { knownDataUses, locate, policyOf } from '../../volumes/locate.ts';
import { isSameMachine } from '../../volumes/machines.ts';
import { NO_PIN, type Pin } from './pin.ts';

/** By edition of the table of services. */
const groups = new WeakCache<object, ReadonlyMap<string | undefined, readonly Service[]>>();

/** The service that names the group may be older than the group, and lack the label. */
function membersOf(view: View, service: Service): readonly Service[] {
  let byName = groups.get(view.services.edition);
  if (byName === undefined) {
    byName = Map.groupBy(view.services.all(), ({ spec }) => groupNameOf(spec));
    groups.set(view.services.edition, byName);
  }
  const name = groupNameOf(service.spec) ?? '';
  const members = new Set([view.services.byName(name) ?? service, ...(byName.get(name) ?? [])]);
  return [...members].filter((member) => stackOf(member) === stackOf(service));
}

/** For a task that no record keeps on a node. */
export function groupPinOf(view: View, task: Claimant): Pin {
  const service = view.services.get(task.serviceId);
  const nodes = service && nodesOfGroup(service.spec, view.nodes.all()).filter(isAvailable);
  if (service === undefined || nodes === undefined || nodes.length === 0) return NO_PIN;
  const data = membersOf(view, service).flatMap((member) => {
    const owner = claimantOfSlot(member, 1);
    return knownDataUses(view, owner).map((use) => ({ use, ...locate(view, owner, use) }));
  });
  const own = knownDataUses(view, task).find(
    (use) =>
      isOnNode(use) &&
      replicasShare(service.spec, use, policyOf(view, use)) &&
      !data.some((other) => other.use.kind === 'remote' && isSameData(other.use, use)),
  );
  if (own === undefined) return NO_PIN;
  const [near = nodes] = data
    .toSorted((a, b) => Number(b.stays) - Number(a.stays))
    .map(({ home }) => nodes.filter(({ id }) => isSameMachine(view, home?.nodeId ?? '', id)))
    .filter(({ length }) => length > 0);
  const words = own.kind === 'volume' ? CAUSE_WORDS.volume : CAUSE_WORDS.directory;
  const lead = `${words}${own.name}, which must be on the node of the services that share data with this one`;
  return { ...NO_PIN, homes: near.map(({ id }) => id).toSorted(), lead };
}
