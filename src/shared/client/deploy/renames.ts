/** A renamed service is a new one. It must not write to its data while the old one still does (OWN4). */
import { deepEqual } from '../../kit/deep-equal.ts';
import { dataBindsOf } from '../../model/node-data.ts';
import { isStopped } from '../../model/stopped.ts';
import { isLocalVolume } from '../../model/volumes.ts';
import { containerOf } from '../../spec/edit.ts';
import type { Service } from '../../wire/gen/objects.ts';
import { type Mount, MountType } from '../../wire/gen/types.ts';
import { type Draft, nameOf } from './draft.ts';
import type { Transition } from './order.ts';
import { replacedVolumes } from './volumes.ts';

/** Empty for a job, and for a service without tasks. */
function writtenBy({ spec }: Service): Mount[] {
  const { mode, task } = spec;
  const runs = mode?.case === 'replicated' ? mode.value.replicas > 0n : mode?.case === 'global';
  if (!runs || isStopped(spec)) return [];
  const volumes = containerOf(spec).mounts.filter(({ type }) => type === MountType.VOLUME);
  return [...volumes, ...dataBindsOf(task)].filter(
    ({ source, readonly }) =>
      !readonly && source !== '' && !/\.Service\.|\.Task\.(?:ID|Name)/.test(source),
  );
}

function commonMounts(a: Service, b: Service): Mount[] {
  const sources = new Set(writtenBy(b).map(({ source }) => source));
  return writtenBy(a).filter(({ source }) => sources.has(source));
}

function programOf(service: Service): unknown {
  const { spec } = service;
  const { command, args, env } = containerOf(spec);
  return [
    repositoryOf(service),
    command,
    args,
    env.toSorted(),
    spec.task.placement?.constraints ?? [],
  ];
}

/** A program with several replicas already shares its data. */
const isSingle = ({ spec: { mode } }: Service): boolean =>
  mode?.case === 'replicated' && mode.value.replicas === 1n;

/** Another program, such as a worker from a second file, may share the data on purpose, and gets only a warning. */
export function checkKeptWriters(draft: Draft, transitions: readonly Transition[]): void {
  if (draft.prunes) return;
  const created = transitions.filter(({ role }) => role === 'created');
  for (const { role, after: old } of transitions) {
    if (role !== 'other' || !draft.owns(old)) continue;
    for (const { after } of created) {
      const [mount] = commonMounts(after, old);
      if (mount === undefined) continue;
      const subject = { kind: 'service', name: nameOf(after) } as const;
      const text =
        `would write to ${mount.source} together with service ${nameOf(old)}, which is not in the files. ` +
        'If you renamed it, deploy with --prune; to run both, have both in the files';
      if (isSingle(old) && isSingle(after) && deepEqual(programOf(old), programOf(after)))
        draft.refuseThat('conflict', subject, text);
      else draft.warnings.push(`service ${subject.name} ${text}`);
    }
  }
}

/** The pruned services that must stop before a new one starts. For tracked volumes, the scheduler waits. */
export function earlierWriters(transitions: readonly Transition[]): Service[] {
  const created = transitions.filter(({ role }) => role === 'created');
  return transitions.flatMap(({ role, after: old }) =>
    role === 'removed' &&
    created.some(({ after }) => !commonMounts(after, old).every(isLocalVolume))
      ? old
      : [],
  );
}

const repositoryOf = ({ spec }: Service): string =>
  containerOf(spec).image.replace(/(?::[^/:@]+)?(?:@.*)?$/, '');

/** A new service that replaces a pruned one with the same image may have lost its volume in the same edit. */
export function renameWarnings(transitions: readonly Transition[]): string[] {
  const servicesThatAre = (wanted: Transition['role']): Service[] =>
    transitions.flatMap(({ role, after }) => (role === wanted ? after : []));
  const removed = Map.groupBy(servicesThatAre('removed'), repositoryOf);
  return servicesThatAre('created').flatMap((service) => {
    const candidates = removed.get(repositoryOf(service)) ?? [];
    if (containerOf(service.spec).mounts.length === 0) return [];
    const old = candidates.find((each) => commonMounts(service, each).length > 0) ?? candidates[0];
    return old === undefined ? [] : replacedVolumes(old.spec, service.spec);
  });
}
