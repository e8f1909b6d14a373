/** Data that is not on the node where a changed service has to run: it moves, or the task waits. */
import { constraintTest } from '../../model/placement/constraints.ts';
import { replicasShare, sharesData } from '../../model/data/data-sharing.ts';
import { dataText, type DataUse, isWithin } from '../../model/data/data.ts';
import { bindModeOf } from '../../model/data/node-data.ts';
import { isSentDirectory } from '../../model/data/sent-archives.ts';
import { isLocalVolume } from '../../model/data/volumes.ts';
import { stackOf } from '../../stack/labels.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { nodeNames, skeinCommand } from '../diagnosis/diagnosis.ts';
import {
  boundServices,
  excludes,
  type Finding,
  handMadeNodesOf,
  type Home,
  homeOf,
  newAmong,
  taskCount,
  type Version,
} from './facts.ts';
import { followCommand, inOrder, left } from './left-behind.ts';
import { isExternalOfStack } from './replaced.ts';
import { chosenMode, displacesTask, type Update } from './update.ts';

const follows = ({ volume }: Home): boolean => volume?.mode === VolumeMode.FOLLOW;

const mobility = (home: Home): number => Number(home.volume !== undefined) + Number(follows(home));

/** @param pinned the task's pinned volumes, each of which would block the move */
function moveFix(
  { name }: DataUse,
  from: Home,
  { hostname }: Home,
  pinned: readonly string[],
): string {
  if (from.volume === undefined)
    return `copy the directory to node ${hostname} and run "${skeinCommand('volume', 'adopt', `${name}@${from.hostname}`, hostname)}"`;
  const move = skeinCommand('volume', 'move', `${name}@${from.hostname}`, hostname);
  return `run ${inOrder(...pinned.map(followCommand), move)}`;
}

const STOPS = 'which briefly stops the tasks that use it';

/** Why no move can help; undefined if some node suits the service and all others that use these volumes. */
function conflictOf(
  { facts, after, specAfter }: Update,
  homes: readonly Home[],
): string | undefined {
  const names = new Set([
    after.name,
    ...homes.flatMap(({ volume }) => (volume ? boundServices(volume) : [])),
  ]);
  const constraintsOf = (name: string): readonly string[] =>
    specAfter(name)?.task.placement?.constraints ?? [];
  const constrained = [...names].filter((name) => constraintsOf(name).length > 0).toSorted();
  if (
    constrained.length === 0 ||
    facts.nodes().some(constraintTest(constrained.flatMap(constraintsOf)))
  )
    return undefined;
  return `Its new task cannot start, because no node meets the constraints of ${constrained.join(' and ')}. Change them`;
}

function* onTwoNodes(update: Update): Iterable<Finding> {
  const { facts, deploy, before, after } = update;
  const { name, spec, uses } = after;
  if (uses.length < 2 || newAmong(uses, before?.uses).length === 0) return;
  const [anchor, ...rest] = uses
    .filter(
      (use) => taskCount(spec) === 1 || replicasShare(spec, use, chosenMode(facts, use, deploy)),
    )
    .filter(({ kind }) => kind !== 'directory' || bindModeOf(spec) !== 'unpinned')
    .flatMap((use) => {
      const home = homeOf(facts, after, use);
      return home?.stays === true ? { use, home } : [];
    })
    .toSorted((a, b) => mobility(a.home) - mobility(b.home));
  if (anchor === undefined) return;
  const apart = rest.filter(
    ({ home }) => !home.nodeIds.some((id) => anchor.home.nodeIds.includes(id)),
  );
  const pinned = [anchor, ...rest].flatMap(({ home }) =>
    follows(home) ? [] : (home.volume?.name ?? []),
  );
  const isMoved = facts.groupsData && sharesData(spec) && apart.every(({ home }) => follows(home));
  for (const { use, home } of apart) {
    const effect =
      conflictOf(update, [anchor.home, home]) ??
      (isMoved
        ? `Skein moves the data to one node, ${STOPS}`
        : `Its task waits until both are on one node: ${moveFix(use, home, anchor.home, pinned)}`);
    const text = `service ${name} needs ${dataText(anchor.use)} on node ${anchor.home.hostname} and ${dataText(use)} on node ${home.hostname}. ${effect}`;
    yield left(update, use, text);
  }
}

/** New constraints that exclude the node with the service's data. */
function* excluded(update: Update): Iterable<Finding> {
  const { facts, before, after } = update;
  if (before === undefined || !displacesTask(update)) return;
  const kept = after.uses.flatMap((use) => {
    const home = homeOf(facts, before, use);
    return home?.stays === true && excludes(facts, after.spec, home.nodeIds) ? { use, home } : [];
  });
  const [first] = kept.toSorted((a, b) => mobility(a.home) - mobility(b.home));
  if (first === undefined) return;
  const { use, home } = first;
  const lead = `the new constraints of service ${after.name} exclude node ${home.hostname}, which has ${dataText(use)}`;
  const conflict = conflictOf(
    update,
    kept.map((each) => each.home),
  );
  if (conflict === undefined && follows(home) && facts.movesVolumes) {
    yield { ...left(update, use, `${lead}. Skein moves it, ${STOPS}`), severity: 'note' };
    return;
  }
  const fix = home.volume
    ? `run "${followCommand(use.name)}"`
    : `copy it to another node and run "${skeinCommand('volume', 'adopt', `${use.name}@${home.hostname}`)} NODE"`;
  yield left(update, use, `${lead}. ${conflict ?? `Its new task waits until you ${fix}`}`);
}

/** Constraints that exclude every node with a volume that has no record (CHG35). */
function* excludedHolders(update: Update): Iterable<Finding> {
  const { facts, deploy, stored, before, after } = update;
  const { name, spec } = after;
  if (taskCount(spec) === Infinity || (spec.task.placement?.constraints.length ?? 0) === 0) return;
  const anywhere = { ...spec, task: { ...spec.task, placement: undefined } };
  const isAway = (version: Version, { key }: DataUse): boolean =>
    version.uses.some((use) => use.key === key) &&
    facts.keysOfVolume(key, version.spec)?.length === 0;
  for (const use of after.uses) {
    if (use.mount === undefined || !isLocalVolume(use.mount)) continue;
    const isKept = before?.uses.some(({ key }) => key === use.key) === true;
    const holders = handMadeNodesOf(facts, spec, use).map(({ id }) => id);
    const lead = `the constraints of service ${name} exclude every node that has volume ${use.name}`;
    const runsThere = stored && facts.nodeIdsOf(stored).some((id) => holders.includes(id));
    if (runsThere && excludes(facts, spec, holders)) {
      yield left(update, use, `${lead}, which does not move. Its new task waits; change them`);
      continue;
    }
    if (!isAway(after, use) || (before !== undefined && isAway(before, use))) continue;
    if (!facts.keysOfVolume(use.key, anywhere)?.length) continue;
    // Other rules report these cases.
    if (isKept ? use.writes : isExternalOfStack(after.spec, use)) continue;
    if (facts.volumes().some((each) => each.name === use.key && each.record?.home)) continue;
    if (holders.length > 0 || chosenMode(facts, use, deploy) !== VolumeMode.PER_NODE)
      yield left(update, use, `${lead}, so it starts on a new, empty one`);
  }
}

/** A volume that seems to be new, while a node that could have it is down (CHG36). */
function* onUnreportedNodes(update: Update): Iterable<Finding> {
  const { facts, before, after } = update;
  const matches = constraintTest(after.spec.task.placement?.constraints ?? []);
  const down = facts.unreportedNodes?.().filter(matches) ?? [];
  if (down.length === 0 || taskCount(after.spec) === Infinity) return;
  for (const use of newAmong(after.uses, before?.uses)) {
    const { mount, key } = use;
    if (mount === undefined || !isLocalVolume(mount) || isSentDirectory(mount)) continue;
    if (isExternalOfStack(after.spec, use) || facts.keysOfVolume(key, after.spec)?.length) continue;
    if (facts.volumes().some(({ name, record }) => name === key && record !== undefined)) continue;
    const text = `service ${after.name} may start on a new, empty volume ${use.name}. If its data is on a node that is down (${nodeNames(down)}), wait until that node is up`;
    // Nothing would list the old data afterwards.
    yield { ...left(update, use, text), dangerous: true };
  }
}

/** A new mount of a directory that contains those of other services in its stack. */
function* aroundDirectories(update: Update): Iterable<Finding> {
  const { facts, before, after, specAfter } = update;
  if (!sharesData(after.spec)) return;
  for (const use of newAmong(after.uses, before?.uses).filter(({ kind }) => kind === 'directory')) {
    const [one, ...rest] = (facts.binds() ?? []).flatMap(({ service, directories }) => {
      const spec = specAfter(service);
      if (spec === undefined || stackOf({ spec }) !== stackOf(after)) return [];
      return directories.filter(({ path }) => path !== use.key && isWithin(path, use.key));
    });
    const other = rest.find(({ hostname }) => hostname !== one?.hostname);
    if (one === undefined || other === undefined) continue;
    const text =
      `service ${after.name} sees only part of ${dataText(use)}: ${one.path} is on node ${one.hostname}, and ${other.path} on node ` +
      `${other.hostname}. To bring them together, stop the services that use ${other.path}, ` +
      moveFix({ ...use, name: other.path }, { ...other, stays: true }, { ...one, stays: true }, []);
    yield left(update, use, text);
  }
}

export const elsewhere = (update: Update): Finding[] =>
  [onTwoNodes, excluded, excludedHolders, onUnreportedNodes, aroundDirectories].flatMap((rule) =>
    Array.from(rule(update)),
  );
