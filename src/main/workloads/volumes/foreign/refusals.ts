/** Refuses a change that would write beside another container, or start without the data of Docker Compose (FOR4, FOR5). */
import { scopedName } from '../../../../shared/model/stack-names.ts';
import {
  type Facts,
  type Finding,
  homeOf,
  newAmong,
  taskCount,
  type Version,
  versionOf,
} from '../../../../shared/client/consequences/facts.ts';
import { shellQuote } from '../../../../shared/kit/shell-quote.ts';
import { claimantOfSlot, type DataUse } from '../../../../shared/model/data/data.ts';
import { cleanPath, mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { printable } from '../../../../shared/restic/output.ts';
import {
  foreignWriterText,
  isOfSameProject,
  stopCommand,
} from '../../../../shared/stack/foreign-data.ts';
import { DOCKER_LABEL, stackOf } from '../../../../shared/stack/labels.ts';
import type { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../inventory.ts';
import { letterCaseRefusals } from './letter-case.ts';
import { foreignUsersOf, type PlacedContainer, placedContainers } from './writers.ts';

type Compared = {
  readonly facts: Facts;
  readonly inventory: VolumeInventory;
  readonly containers: readonly PlacedContainer[];
  /** Of the services that exist or that the change creates. */
  readonly names: ReadonlySet<string>;
  readonly before: Version | undefined;
  readonly after: Version;
};

const written = (version: Version | undefined): readonly DataUse[] =>
  version?.uses.filter(({ writes }) => writes) ?? [];

function* secondWriters({ facts, containers, before, after }: Compared): Iterable<Finding> {
  if (taskCount(after.spec) === 0) return;
  const task = claimantOfSlot({ id: after.name, spec: after.spec }, 1);
  for (const use of newAmong(written(after), written(before))) {
    for (const writer of foreignUsersOf(containers, task, use).filter(
      ({ isRunning }) => isRunning,
    )) {
      const home = homeOf(facts, after, use);
      if (home?.stays === true && !home.nodeIds.includes(writer.node.id)) continue;
      const text = `cannot start service ${after.name}: ${writer.project === '' ? '' : "Docker Compose's "}${foreignWriterText(writer, use, writer.hostname)}`;
      yield {
        code: 'second-writer',
        severity: 'refusal',
        dangerous: false,
        service: after.name,
        data: use.name,
        text,
      };
    }
  }
}

const docker = (...words: readonly string[]): string => `docker ${words.map(shellQuote).join(' ')}`;

/** @param volume the new named volume at the target, if there is one */
function waysOut(
  container: PlacedContainer,
  target: string,
  stack: string,
  volume?: string,
): string {
  const stop = stopCommand(container);
  if (volume === undefined) {
    return (
      `To bring the data over, mount a named volume at ${target}; the next plan says how to fill it. ` +
      `To start empty, run on that node: ${stop} && ${docker('rm', container.name)}`
    );
  }
  // With this label, a deploy from any machine takes the volume for the stack's own.
  const label = `${DOCKER_LABEL}=${stack}`;
  const mounts = [
    '--volumes-from',
    `${container.name}:ro`,
    '--mount',
    `src=${volume},dst=/skein-new,volume-label=${label}`,
  ];
  const copy = docker('run', '--rm', ...mounts, 'busybox', 'cp', '-a', `${target}/.`, '/skein-new');
  return (
    `To bring the data over, run "${stop} && ${copy}" on that node. ` +
    `To start empty, run on that node: ${docker('volume', 'create', '--label', label, volume)}`
  );
}

function* emptyVolumes({
  facts,
  inventory,
  containers,
  names,
  before,
  after,
}: Compared): Iterable<Finding> {
  const stack = stackOf(after) ?? '';
  const startsEmpty = (
    target: string,
    use: DataUse | undefined,
    wasAnonymous: boolean,
  ): boolean => {
    if (before?.uses.some((old) => old.target === target) === true) return false;
    if (use?.kind === 'volume')
      return (
        use.scope !== 'node' &&
        inventory.holders(use.key).length === 0 &&
        homeOf(facts, after, use) === undefined
      );
    if (use !== undefined) return use.kind === 'anonymous';
    const isMounted = mountsOf(after.spec.task).some((mount) => cleanPath(mount.target) === target);
    return wasAnonymous && before === undefined && !isMounted;
  };
  for (const container of containers) {
    const name = scopedName(stack ?? '', container.service);
    const mayBeRenamed = before === undefined && !names.has(name);
    if (
      !isOfSameProject(container, after.spec.annotations) ||
      (after.name !== name && !mayBeRenamed)
    )
      continue;
    // A directory behind a symbolic link is listed under both paths.
    for (const { kind, key, target } of new Map(
      container.mounts.map((each) => [each.target, each]),
    ).values()) {
      const use = after.uses.find((each) => each.target === target);
      if (
        (kind !== 'directory' && kind !== 'anonymous') ||
        !startsEmpty(target, use, kind === 'anonymous' && after.name === name)
      )
        continue;
      const text =
        `cannot start service ${after.name} on an empty volume at ${target}: Docker Compose's container ${container.name} ` +
        `on node ${container.hostname} has that data in ${kind === 'directory' ? `directory ${printable(key)}` : 'an anonymous volume'}. ` +
        waysOut(container, target, stack, use?.kind === 'volume' ? use.key : undefined);
      yield {
        code: 'left-behind',
        severity: 'refusal',
        dangerous: false,
        service: after.name,
        data: use?.name ?? target,
        text,
      };
    }
  }
}

/** A change that is limited to a stack is compared only with the project of that name. */
export function composeRefusals(
  view: View,
  inventory: VolumeInventory,
  facts: Facts,
  change: PlannedChange,
): readonly Finding[] {
  // The other refusals would advise copies into the volumes of the wrong name.
  const misnamed = letterCaseRefusals(view, inventory, facts, change);
  if (misnamed.length > 0) return misnamed;
  const { specs, stack } = change;
  const containers = placedContainers(view, inventory).filter(
    ({ project }) => stack === '' || project === stack.toLowerCase(),
  );
  if (containers.length === 0) return [];
  const names = new Set(
    [...specs, ...facts.services.map(({ spec }) => spec)].map(
      ({ annotations }) => annotations.name,
    ),
  );
  const found = specs.flatMap((spec) => {
    const stored = facts.services.find(
      (each) => each.spec.annotations.name === spec.annotations.name,
    );
    const before = stored && versionOf(stored.spec, stored, facts);
    const compared = {
      facts,
      inventory,
      containers,
      names,
      before,
      after: versionOf(spec, stored, facts),
    };
    return [...secondWriters(compared), ...emptyVolumes(compared)];
  });
  // Nodes that share a Docker Engine report the same containers.
  return [...new Map(found.map((finding) => [finding.text, finding])).values()];
}
