/** Refuses a volume that lacks the data of Docker Compose: an empty one, a copy that is unfinished or outdated, or one of an earlier deploy (FOR5, MOVE7, MOVE8, MOVE19). */
import { homeOf } from '../../../../shared/client/consequences/facts.ts';
import { shellQuote } from '../../../../shared/kit/shell-quote.ts';
import { unfinishedMarkerOf } from '../../../../shared/model/data/compose-copies.ts';
import type { DataUse } from '../../../../shared/model/data/data.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { scopedName } from '../../../../shared/model/stack-names.ts';
import { cleanPath, mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { printable } from '../../../../shared/restic/output.ts';
import {
  isOfSameProject,
  sharesWrites,
  stopCommand,
} from '../../../../shared/stack/foreign-data.ts';
import { DOCKER_LABEL, stackOf } from '../../../../shared/stack/labels.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import type { ForeignMount } from '../../../../shared/wire/gen/volumes.ts';
import type { VolumeInventory } from '../inventory.ts';
import { type Compared, type Refusal, refusal, stopStep, writerRefusal } from './compared.ts';
import type { PlacedContainer } from './writers.ts';

/** A directory or a volume of a container. */
type Source = ForeignMount & {
  readonly kind: 'directory' | 'anonymous' | 'volume';
  readonly container: PlacedContainer;
  /** False if the service may only be the container's under a new name. */
  readonly isSame: boolean;
};

const docker = (...words: readonly string[]): string => `docker ${words.map(shellQuote).join(' ')}`;

const isUnfinished = (inventory: VolumeInventory, volume: string): boolean =>
  inventory.holders(unfinishedMarkerOf(volume)).length > 0;

export const hasUnfinished = (inventory: VolumeInventory, { task }: ServiceSpec): boolean =>
  mountsOf(task).some(({ source }) => isUnfinished(inventory, source));

/** The data that the project has in the same service, or in one that may have been renamed to it. */
function* sourcesOf({ containers, names, before, after }: Compared): Iterable<Source> {
  const own = containers.filter((each) => isOfSameProject(each, after.spec.annotations));
  const serviceOf = (each: PlacedContainer): string =>
    scopedName(stackOf(after) ?? '', each.service);
  const regular = new Set(own.filter(({ compose }) => compose?.isOneOff !== true).map(serviceOf));
  for (const container of own) {
    const service = serviceOf(container);
    const isSame = service === after.name;
    const mayBeRenamed = before === undefined && !names.has(service) && !regular.has(after.name);
    if (!isSame && !mayBeRenamed) continue;
    if (container.compose?.isOneOff === true && regular.has(service)) continue;
    // A directory behind a symbolic link is listed under both paths.
    for (const mount of new Map(container.mounts.map((m) => [m.target, m])).values()) {
      const { kind } = mount;
      if (kind === 'directory' || kind === 'anonymous' || kind === 'volume')
        yield { ...mount, kind, container, isSame };
    }
  }
}

/** The containers on the source's node that mount it writable, running or not. */
function usersOf({ containers, after }: Compared, source: Source) {
  const { kind, key, target, container } = source;
  const name = kind === 'directory' ? printable(key) : target;
  const rest = { writes: true, scope: 'service', mount: undefined } as const;
  const use: DataUse = { kind, key, name, target, ...rest };
  const annotations = { ...after.spec.annotations, labels: {} };
  const users = containers.filter(
    (each) =>
      each === container ||
      (each.node.id === container.node.id && sharesWrites(each, use, annotations)),
  );
  return { use, users };
}

function startsEmpty(compared: Compared, source: Source, use: DataUse | undefined): boolean {
  const { facts, inventory, before, after } = compared;
  if (use?.kind === 'volume') {
    const isMissing = inventory.holders(use.key).length === 0 || isUnfinished(inventory, use.key);
    return use.scope !== 'node' && isMissing && homeOf(facts, after, use) === undefined;
  }
  if (use !== undefined) return use.kind === 'anonymous';
  const isMounted = mountsOf(after.spec.task).some((m) => cleanPath(m.target) === source.target);
  return source.kind === 'anonymous' && source.isSame && before === undefined && !isMounted;
}

const removalOf = (volume: string): string =>
  docker('volume', 'rm', '--force', volume, unfinishedMarkerOf(volume));

/** @param volume the new named volume at the target, if there is one */
function waysOut({ inventory, after }: Compared, source: Source, volume?: string): string {
  const { container, target } = source;
  const stop = stopCommand(container);
  if (volume === undefined) {
    return (
      `To bring the data over, mount a named volume at ${target}, and deploy again. ` +
      `To start empty, run on that node: ${stop} && ${docker('rm', container.name)}`
    );
  }
  // With this label, a deploy from any machine takes the volume for the stack's own.
  const label = `${DOCKER_LABEL}=${stackOf(after) ?? ''}`;
  const mounts = [
    '--volumes-from',
    `${container.name}:ro`,
    '--mount',
    `src=${volume},dst=/skein-new,volume-label=${label}`,
  ];
  const copy = docker('run', '--rm', ...mounts, 'busybox', 'cp', '-a', `${target}/.`, '/skein-new');
  const first = isUnfinished(inventory, volume) ? `${removalOf(volume)} && ` : '';
  return (
    `To bring the data over, run "${first}${stop} && ${copy}" on that node. ` +
    `To start empty, run on that node: ${first}${docker('volume', 'create', '--label', label, volume)}`
  );
}

const placeText = ({ kind, key, container }: Source): string =>
  `Docker Compose's container ${container.name} on node ${container.hostname} has that data in ` +
  (kind === 'anonymous' ? 'an anonymous volume' : `${kind} ${printable(key)}`);

/** A deploy can fill a plain volume, if the service will run where the copy is. */
function copyStep(compared: Compared, source: Source, use: DataUse | undefined): Refusal['step'] {
  const { kind, key, target, container, isSame } = source;
  const stop = stopStep(compared, container);
  const isPlain = Object.keys(use?.mount?.volumeOptions?.driverConfig?.options ?? {}).length === 0;
  const matches = constraintTest(compared.after.spec.task.placement?.constraints ?? []);
  return stop && use?.kind === 'volume' && isSame && isPlain && matches(container.node)
    ? { ...stop, volume: use.key, target, directory: kind === 'directory' ? key : '' }
    : undefined;
}

const copiedMsOf = ({ inventory }: Compared, volume: string): number | undefined =>
  inventory.holders(volume).find(({ composeStartedMs }) => composeStartedMs !== undefined)
    ?.composeStartedMs;

function isOutdated(compared: Compared, source: Source, volume: string): boolean {
  const copiedMs = copiedMsOf(compared, volume);
  return (
    copiedMs !== undefined &&
    usersOf(compared, source).users.some(({ compose }) => (compose?.startedMs ?? 0) > copiedMs)
  );
}

/**
 * The node of a volume that tasks have written apart from the source. One that was filled by hand has no record before
 * its first task, and from then on it succeeds the source: it has been on that node, and the container has not run since.
 */
function rivalHome(compared: Compared, source: Source, volume: string): string | undefined {
  const { node, isRunning, compose } = source.container;
  const known = compared.facts.volumes().find(({ name }) => name === volume);
  if (known?.record?.home === undefined) return undefined;
  const isHere = known.nodeIds.includes(node.id);
  const isCopy = copiedMsOf(compared, volume) !== undefined;
  if (isHere && (source.kind === 'volume' || isCopy)) return undefined;
  const wasHere = isHere || known.record.formerHomes.some(({ nodeId }) => nodeId === node.id);
  const hasRunSince = isRunning || (compose?.startedMs ?? 0) > millisOf(known.record.since);
  return wasHere && !hasRunSince ? undefined : known.hostname;
}

/** A copy would miss their later writes. */
function* otherWriters(compared: Compared, source: Source): Iterable<Refusal> {
  const { use, users } = usersOf(compared, source);
  for (const each of users)
    if (each.isRunning && each !== source.container) yield writerRefusal(compared, each, use);
}

export function* emptyVolumes(compared: Compared): Iterable<Refusal> {
  const { before, after } = compared;
  for (const source of sourcesOf(compared)) {
    const { target, container } = source;
    if (before?.uses.some((old) => old.target === target) === true) continue;
    const isNamed = source.kind === 'volume';
    const use = after.uses.find((each) =>
      isNamed ? each.key === source.key : each.target === target,
    );
    if (isNamed && (use === undefined || before?.uses.some(({ key }) => key === use.key) === true))
      continue;
    const volume = use?.kind === 'volume' ? use.key : undefined;
    const lead = `cannot start service ${after.name}`;
    const refuse = (text: string): Refusal =>
      refusal('left-behind', after, use?.name ?? target, `${lead} ${text}`);
    const forget = `${stopCommand(container)} && ${docker('rm', container.name)}`;
    const rival = volume === undefined ? undefined : rivalHome(compared, source, volume);
    if (!isNamed && startsEmpty(compared, source, use)) {
      const step = copyStep(compared, source, use);
      const ways = waysOut(compared, source, volume);
      yield { ...refuse(`on an empty volume at ${target}: ${placeText(source)}. ${ways}`), step };
      if (step !== undefined) yield* otherWriters(compared, source);
    } else if (volume !== undefined && rival !== undefined) {
      yield refuse(
        `on volume ${volume}, which an earlier deploy has left on node ${rival}: ${placeText(source)}. ` +
          `To use Compose's data, and lose what only that volume has, run "skein volume rm ${shellQuote(volume)}". To keep the volume, run on node ${container.hostname}: ${forget}`,
      );
    } else if (volume !== undefined && !isNamed && isOutdated(compared, source, volume)) {
      const removal = use && homeOf(compared.facts, after, use) ? 'skein' : 'docker';
      yield refuse(
        `on volume ${volume}, which is an earlier copy: ${placeText(source)}, and may have written more since. ` +
          `To copy it again, and lose what only the volume has, run "${removal} volume rm ${shellQuote(volume)}". To keep the volume, run on that node: ${forget}`,
      );
    }
  }
}

/** These are refused also when the project's containers are gone. */
export const unfinishedCopies = ({ inventory, before, after }: Compared): readonly Refusal[] =>
  after.uses
    .filter(({ kind, key }) => kind === 'volume' && isUnfinished(inventory, key))
    .filter(({ key }) => before?.uses.some((old) => old.key === key) !== true)
    .map(({ key, name }) =>
      refusal(
        'left-behind',
        after,
        name,
        `cannot start service ${after.name} on volume ${key}: a deploy has not finished copying Docker Compose's data into it. ` +
          `Remove it on its node, which leaves the original as it is: ${removalOf(key)}`,
      ),
    );
