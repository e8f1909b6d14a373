/** Volumes and directories of a stack whose replicas have written to them on several hosts (SPLIT2, SPLIT4, SPLIT5). */
import { nodeNames, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  concurrencyOf,
  keepsReplicasApart,
  sharesData,
} from '../../../../shared/model/data/data-sharing.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { BIND_LABEL, bindModeOf, writesDataBind } from '../../../../shared/model/data/node-data.ts';
import { localVolumesOf } from '../../../../shared/model/data/volumes.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { boundServices } from '../../../../shared/client/consequences/facts.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import type { View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { knownDataUses } from '../../../workloads/volumes/locate.ts';
import { machineOf } from '../../../workloads/volumes/machines.ts';
import { gatherCommands, shareCommand } from '../../../../shared/client/consequences/fixes.ts';
import { ask } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import { stackOfServices } from './protections.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

const code = 'data-split';

function ofDirectories(view: View, service: Service): Found[] {
  const { id, spec } = service;
  if (spec.mode?.case !== 'replicated' || concurrencyOf(spec) < 2 || !writesDataBind(spec.task))
    return [];
  if (keepsReplicasApart(spec) || bindModeOf(spec) === 'unpinned') return [];
  const writes = view.tasks.byService(id).flatMap((row) => {
    const node = view.nodes.get(row.nodeId);
    const runs = row.state === TaskState.RUNNING && row.desiredState === TaskState.RUNNING;
    // A Docker Engine does not report that a path is on a network file system.
    if (!runs || node === undefined || isEngineNode(node)) return [];
    return knownDataUses(view, claimantOf(row))
      .filter((use) => use.kind === 'directory' && use.scope === 'service' && use.writes)
      .map(({ key }) => ({ key, node }));
  });
  const split = [...Map.groupBy(writes, ({ key }) => key)].filter(
    ([, all]) => new Set(all.map(({ node }) => machineOf(node))).size > 1,
  );
  if (split.length === 0) return [];
  const { name } = spec.annotations;
  const nodes = nodeNames(split.flatMap(([, all]) => all.map(({ node }) => node)));
  const accept = skeinCommand('service', 'update', '--label-add', `${BIND_LABEL}=unpinned`, name);
  const reason =
    `its data in ${split.map(([path]) => path).join(', ')} is split over separate directories on ${nodes}. ` +
    `If each node should have its own, run "${accept}". Otherwise bring the tasks to one node, and copy the others' files there`;
  const command = gatherCommands([spec], shareCommand(name)).join(' && ');
  return [{ code, kind: 'service', objectId: id, name, stack: stackOf(service), reason, command }];
}

/** @param volumes of one name, which services got while their constraints kept them apart */
function ofNamesakes(view: View, volumes: readonly NamedVolume[]): Found[] {
  const [first, second] = volumes;
  if (first === undefined || second === undefined) return [];
  const users = volumes.flatMap(boundServices);
  const specs = users.flatMap((user) => view.services.byName(user)?.spec ?? []);
  const stack = stackOfServices(view, users);
  const suitsAll = constraintTest(specs.flatMap(({ task }) => task.placement?.constraints ?? []));
  const shouldShare = specs.every((spec) => sharesData(spec) && !keepsReplicasApart(spec));
  if (stack === undefined || !shouldShare || ![...view.nodes.all()].some(suitsAll)) return [];
  const { id, name } = first;
  const places = volumes.map((each) => `${boundServices(each).join(', ')} on ${each.hostname}`);
  const reason =
    `its services use separate volumes: ${places.join('; ')}. If each should have its own, constrain them to those nodes. ` +
    `Otherwise copy the files that you need into one volume, remove the other's services, run "skein volume rm ${name}@NODE" for it, and deploy again`;
  const command = skeinCommand('volume', 'ls');
  return [{ code, kind: 'volume', objectId: id, name, stack, reason, command }];
}

export function splitData(context: Pick<ProblemsContext, 'store' | 'call'>): ProblemSource {
  const { store } = context;
  const read = async (): Promise<SourceReport> => {
    const services = store.view((view) => (view.nodes.size < 2 ? [] : [...view.services.all()]));
    const ofStacks = services.filter((each) => stackOf(each) !== undefined);
    const found = store.view((view) => ofStacks.flatMap((each) => ofDirectories(view, each)));
    if (!services.some(({ spec }) => localVolumesOf(spec.task).length > 0)) return { found };
    // Only the leader knows which volumes the nodes have.
    const { volumes } = await ask(context, SERVICES.Volumes.ListNamedVolumes, {});
    for (const { id, name, usedBy, split } of volumes) {
      if (!split?.problem) continue;
      const { problem: reason, command } = split;
      const stack = store.view((view) => stackOfServices(view, usedBy));
      found.push({ code, kind: 'volume', objectId: id || name, name, stack, reason, command });
    }
    const used = volumes.filter(
      (each) => each.hostname !== '' && !each.split?.problem && boundServices(each).length > 0,
    );
    for (const namesakes of Map.groupBy(used, ({ name }) => name).values())
      found.push(...store.view((view) => ofNamesakes(view, namesakes)));
    return { found };
  };
  return {
    subject: "the replicas' data",
    hasStacks: true,
    notInConditions: true,
    needsLeader: true,
    pollMs: 5000,
    read,
  };
}
