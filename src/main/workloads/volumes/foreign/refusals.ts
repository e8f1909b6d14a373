/** Refuses a change that would write beside another container, or start without the data of Docker Compose (FOR4, FOR5). */
import {
  type Facts,
  homeOf,
  newAmong,
  taskCount,
  type Version,
  versionOf,
} from '../../../../shared/client/consequences/facts.ts';
import { claimantOfSlot, type DataUse } from '../../../../shared/model/data/data.ts';
import type { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../inventory.ts';
import { type Compared, type Refusal, writerRefusal } from './compared.ts';
import { emptyVolumes, hasUnfinished, unfinishedCopies } from './empty-volumes.ts';
import { letterCaseRefusals } from './letter-case.ts';
import { foreignUsersOf, placedContainers } from './writers.ts';

const written = (version: Version | undefined): readonly DataUse[] =>
  version?.uses.filter(({ writes }) => writes) ?? [];

function* secondWriters(compared: Compared): Iterable<Refusal> {
  const { facts, containers, before, after } = compared;
  if (taskCount(after.spec) === 0) return;
  const task = claimantOfSlot({ id: after.name, spec: after.spec }, 1);
  for (const use of newAmong(written(after), written(before))) {
    for (const writer of foreignUsersOf(containers, task, use).filter(
      ({ isRunning }) => isRunning,
    )) {
      const home = homeOf(facts, after, use);
      if (home?.stays === true && !home.nodeIds.includes(writer.node.id)) continue;
      yield writerRefusal(compared, writer, use);
    }
  }
}

/** A change that is limited to a stack is compared only with the project of that name. */
export function composeRefusals(
  view: View,
  inventory: VolumeInventory,
  facts: Facts,
  change: PlannedChange,
): readonly Refusal[] {
  // The other refusals would advise copies into the volumes of the wrong name.
  const misnamed = letterCaseRefusals(view, inventory, facts, change);
  if (misnamed.length > 0) return misnamed;
  const { specs, stack } = change;
  const containers = placedContainers(view, inventory).filter(
    ({ project }) => stack === '' || project === stack.toLowerCase(),
  );
  if (containers.length === 0 && !specs.some((spec) => hasUnfinished(inventory, spec))) return [];
  const names = new Set(
    [...specs, ...facts.services.map(({ spec }) => spec)].map(
      ({ annotations }) => annotations.name,
    ),
  );
  const all = specs.map((spec): Compared => {
    const stored = facts.services.find(
      (each) => each.spec.annotations.name === spec.annotations.name,
    );
    const before = stored && versionOf(stored.spec, stored, facts);
    return {
      facts,
      inventory,
      containers,
      names,
      before,
      after: versionOf(spec, stored, facts),
    };
  });
  const found = all.flatMap((each) => [...secondWriters(each), ...emptyVolumes(each)]);
  const filled = new Set(found.map(({ step }) => step?.volume));
  found.push(...all.flatMap(unfinishedCopies).filter(({ data }) => !filled.has(data)));
  // Nodes that share a Docker Engine report the same containers.
  return [...new Map(found.map((finding) => [finding.text, finding])).values()];
}
