/** Data that stays on a node while a changed service runs, or may run, without it. */
import { hasComposeDefaults } from '../../model/compose-defaults.ts';
import {
  DATA_LABEL,
  hasSeveralWriters,
  keepsReplicasApart,
  replicasShare,
} from '../../model/data/data-sharing.ts';
import {
  dataText,
  type DataUse,
  isOnNode,
  isSameData,
  isWithin,
  possibleSpecData,
} from '../../model/data/data.ts';
import { connectsServices } from '../../model/data/data-groups.ts';
import { startedSpec } from '../../model/stopped.ts';
import { bindModeOf } from '../../model/data/node-data.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { VolumeMode } from '../../wire/gen/volume_records.ts';
import { skeinCommand } from '../diagnosis/diagnosis.ts';
import {
  type Finding,
  handMadeNodesOf,
  type Home,
  homeOf,
  isLooseByDefault,
  newAmong,
  taskCount,
  warning,
} from './facts.ts';
import { placeOf } from './replaced.ts';
import { chosenMode, displacesTask, introduced, type Update } from './update.ts';
import { gatherCommands, shareCommand } from './fixes.ts';

export const left = ({ after }: Update, use: DataUse, text: string): Finding =>
  warning('left-behind', after.name, use.name, text);

const replicasOf = (spec: ServiceSpec): number =>
  spec.mode?.case === 'replicated' ? taskCount(spec) : 0;

export const inOrder = (...commands: readonly string[]): string =>
  commands.map((each) => `"${each}"`).join(', then ');

export const followCommand = (volume: string): string =>
  skeinCommand('volume', 'update', '--mode', 'follow', volume);

export const looseText = (volume: string): string =>
  `volume ${volume} has mode loose, so its task may start on another node without the data. ` +
  `To keep the task with its data: ${followCommand(volume)}`;

function* unmounted(update: Update): Iterable<Finding> {
  const { before, after } = update;
  for (const old of before?.uses ?? []) {
    if (!old.writes || old.kind === 'anonymous' || old.kind === 'file') continue;
    if (after.uses.some((use) => use.target === old.target)) continue;
    const moved = after.uses.find((use) => isSameData(use, old));
    if (moved !== undefined) {
      if (
        isWithin(old.target, moved.target) &&
        placeOf(moved, old.target) === placeOf(old, old.target)
      )
        continue;
      const text = `service ${after.name} gets ${dataText(moved)} at ${moved.target}, and no longer has that data at ${old.target}`;
      yield left(update, old, text);
      continue;
    }
    yield left(
      update,
      old,
      `service ${after.name} no longer mounts ${dataText(old)} at ${old.target}, and runs without that data`,
    );
  }
}

/** The leader refuses to join copies that tasks write to, so each fix first returns to the replica that has the data. */
function splitFix(
  { facts, specAfter, before, after: { name, spec } }: Update,
  home: Home | undefined,
): string {
  if (keepsReplicasApart(spec))
    return 'remove the placement setting or host port that keeps them apart';
  if (before === undefined || home?.stays !== true || !(home.volume ?? facts.groupsData))
    return 'constrain the service to the node that has the data';
  const share = home.volume ? followCommand(home.volume.name) : shareCommand(name);
  const users = [...new Set([name, ...(home.volume?.usedBy ?? [])])].flatMap(
    (each) => specAfter(each) ?? [],
  );
  return `run ${inOrder(
    ...gatherCommands(
      users.filter((each) => replicasOf(each) > 1),
      share,
    ),
  )}`;
}

const ON_ONE_NODE = /^\s*node\.(?:id|hostname)\s*==/;

const isOnOneNode = ({ task }: ServiceSpec): boolean =>
  task.placement?.constraints.some((text) => ON_ONE_NODE.test(text)) === true;

/** A deploy gives no data label to a service whose replicas it cannot keep together, as on the host's network. */
const isLeftToSpread = ({ annotations }: ServiceSpec): boolean =>
  hasComposeDefaults(annotations) && !(DATA_LABEL in annotations.labels);

/** The writable single files of which a service's replicas get a copy on each node, unless the user has chosen that. */
const separateFilesOf = (spec: ServiceSpec): readonly DataUse[] =>
  replicasOf(spec) > 1 &&
  (keepsReplicasApart(spec) || isLeftToSpread(spec)) &&
  bindModeOf(spec) !== 'unpinned' &&
  !isOnOneNode(spec)
    ? possibleSpecData(spec).filter(
        (use) => use.kind === 'file' && use.writes && !replicasShare(spec, use),
      )
    : [];

/** Also for a file that is not written yet, and so is none of the service's data. */
export function* splitFiles(update: Update): Iterable<Finding> {
  const { before, after } = update;
  const known = before && separateFilesOf(startedSpec(before.spec));
  for (const use of newAmong(separateFilesOf(after.spec), known)) {
    const text =
      `the replicas of service ${after.name} get a separate ${dataText(use)} on each node. If they only read it, add ":ro". ` +
      `To give them the same file, ${splitFix(update, undefined)}. If each node should have its own, set "x-skein: { bind_mounts: unpinned }"`;
    yield { ...left(update, use, text), dangerous: true };
  }
}

function* split(update: Update): Iterable<Finding> {
  const { facts, before, after } = update;
  const isSplit = (spec: ServiceSpec, use: DataUse, mode: VolumeMode | undefined): boolean => {
    const isChosen = use.kind === 'volume' ? mode !== undefined : bindModeOf(spec) === 'unpinned';
    if (!isOnNode(use) || use.scope !== 'service' || isChosen || replicasOf(spec) <= 1)
      return false;
    if (isOnOneNode(spec)) return false;
    return !facts.groupsData || !replicasShare(spec, use);
  };
  for (const use of introduced(update, isSplit)) {
    const home = homeOf(facts, after, use);
    const hasData =
      home !== undefined ||
      before?.uses.some(({ key }) => key === use.key) === true ||
      facts.keysOfVolume(use.name, after.spec)?.includes(use.name) === true;
    if (!hasData) {
      // Under Compose they would share it.
      const isCompose = hasComposeDefaults(after.spec.annotations);
      if (use.kind !== 'volume' || !isCompose || !keepsReplicasApart(after.spec)) continue;
      const text =
        `the replicas of service ${after.name} get a separate ${dataText(use)} on each node. To give them the same data, ` +
        `${splitFix(update, home)}. If each node should have its own, set "x-skein: { mode: per-node }" on the volume`;
      yield { ...left(update, use, text), dangerous: true };
      continue;
    }
    const who =
      before === undefined &&
      home?.volume?.record?.users.some(({ service }) => service === after.name) !== true
        ? 'no replica'
        : 'only one replica';
    const text =
      `${who} of service ${after.name} stays with the data of ${dataText(use)}${home ? ` on node ${home.hostname}` : ''}; ` +
      `replicas on other nodes get a separate ${use.kind}. To give all replicas the same data, ${splitFix(update, home)}`;
    yield { ...left(update, use, text), dangerous: true };
  }
}

const joins = ({ facts, deploy, after: { spec } }: Update, use: DataUse): boolean =>
  facts.groupsData && hasSeveralWriters(spec, use, chosenMode(facts, use, deploy));

/** Tasks that a smaller scale or a new constraint takes away from their data. */
function* departed(update: Update): Iterable<Finding> {
  const { facts, stored, before, after } = update;
  if (stored === undefined || before === undefined) return;
  const shrinks = replicasOf(after.spec) > 0 && replicasOf(after.spec) < replicasOf(before.spec);
  for (const use of before.uses.filter((each) => each.writes && connectsServices(each))) {
    const isShared = facts.groupsData && replicasShare(before.spec, use, chosenMode(facts, use));
    if (shrinks && (use.scope === 'slot' || (!isShared && facts.nodeIdsOf(stored).length > 1))) {
      const text =
        `the replicas of service ${after.name} have separate data at ${use.target}. The data of those that this ` +
        `change removes stays in their own ${use.kind}, and is not merged`;
      yield left(update, use, text);
    } else if (!isShared && joins(update, use) && facts.nodeIdsOf(stored).length > 1) {
      const text =
        `the next tasks of service ${after.name} share ${dataText(use)} on one node. What its replicas have ` +
        'written on other nodes stays there, and is not merged';
      yield left(update, use, text);
    } else if (
      isOnNode(use) &&
      displacesTask(update) &&
      homeOf(facts, before, use)?.stays !== true
    ) {
      if (handMadeNodesOf(facts, after.spec, use).length > 0) continue;
      yield left(
        update,
        use,
        `the new constraints move service ${after.name} away from its data: ${dataText(use)} stays behind`,
      );
    }
  }
}

function* unprotected(update: Update): Iterable<Finding> {
  const { facts, after } = update;
  for (const use of introduced(
    update,
    (spec, _, mode) => replicasOf(spec) === 1 && mode === undefined,
  )) {
    const volume = homeOf(facts, after, use)?.volume;
    if (volume !== undefined && isLooseByDefault(volume))
      yield { ...left(update, use, looseText(use.name)), severity: 'note' };
    if (
      use.kind !== 'directory' ||
      facts.binds() !== undefined ||
      bindModeOf(after.spec) !== undefined
    )
      continue;
    const text =
      `service ${after.name} may start on another node without the data of the bind mount ${use.name}, ` +
      'because this manager does not track bind mounts. Upgrade the managers, or use a placement constraint';
    yield left(update, use, text);
  }
}

export const leftBehind = (update: Update): Finding[] =>
  [unmounted, split, departed, unprotected].flatMap((rule) => Array.from(rule(update)));
