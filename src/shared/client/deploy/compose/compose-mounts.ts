/** Gives a service's mounts Compose's meaning, and says where a node or an older service cannot have it (MNG50 to MNG53). */
import { posix } from 'node:path';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { featureRefusal } from '../../../model/features.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import { volumeSourcesOf } from '../../../model/data/data-groups.ts';
import { FILES_LABEL } from '../../../model/data/data-sharing.ts';
import { dataKindOf, isBind, isTmpfs } from '../../../model/data/data.ts';
import { cleanPath } from '../../../model/tasks/docker-socket.ts';
import { looksLikeFile, runsContainers } from '../../../model/data/host-paths.ts';
import {
  hasMountAbility,
  hasMountLabel,
  keptFileText,
  type MountLabel,
  mountLabelKey,
  OWNED,
} from '../../../model/data/mount-labels.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { MountOptions } from '../../../stack/compose/mount-options.ts';
import type { Node } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import {
  type ConfigReference,
  type Mount,
  MountBindOptions,
  type SecretReference,
} from '../../../wire/gen/types.ts';
import type { Draft } from '../draft.ts';
import { LABELS } from '../../../model/labels/table.ts';

/** Its own first, then those that come with `volumes_from`. @param seen ends a circle */
function optionsOf(
  spec: ServiceSpec,
  draft: Draft,
  seen = new Set<string>(),
): readonly MountOptions[] {
  const { mountOptions = [], services } = draft.desired;
  const { name } = spec.annotations;
  if (seen.has(name)) return [];
  seen.add(name);
  const borrowed = volumeSourcesOf(spec).flatMap(({ service, readonly }) => {
    const lender = services.find(({ annotations }) => annotations.name === service);
    const options = lender === undefined ? [] : optionsOf(lender, draft, seen);
    return options.map(({ target, needsSource, file }): MountOptions => {
      const kept = file?.kept && { ...file.kept, writes: file.kept.writes && !readonly };
      return {
        service: name,
        target,
        ...(needsSource && { needsSource }),
        ...(file && { file: { ...file, ...(kept && { kept }) } }),
      };
    });
  });
  return [...mountOptions.filter(({ service }) => service === name), ...borrowed];
}

const hasAt = (spec: ServiceSpec, target: string, isOfType: (mount: Mount) => boolean): boolean =>
  containerOf(spec).mounts.some(
    (mount) => isOfType(mount) && cleanPath(mount.target) === cleanPath(target),
  );

/** A reboot empties it, so it holds no data and must be created again. */
const RUNTIME_DIRECTORY = /^\/(?:var\/)?run\/(?!media\/|user\/)/;

/** An empty directory cannot replace these, and would let the task run on a node that lacks them. */
export const isDeviceOrSession = (path: string): boolean =>
  /^\/(?:dev|(?:var\/)?run\/user)\/./.test(path);

export const needsDeviceOrSession = (spec: ServiceSpec): boolean =>
  containerOf(spec).mounts.some(
    (mount) =>
      isBind(mount) &&
      isDeviceOrSession(mount.source) &&
      mount.bindOptions?.createmountpoint !== true,
  );

export const managersShareFiles = ({ current }: Draft): boolean =>
  featureRefusal([{ feature: 'shared-files', of: 'managers' }], current.managers) === undefined;

export function withComposeMounts(spec: ServiceSpec, draft: Draft): ServiceSpec {
  const options = optionsOf(spec, draft);
  const container = containerOf(spec);
  const labels: Record<string, string> = {};
  const put = (kind: MountLabel, target: string, value: string): void => {
    labels[mountLabelKey(kind, target)] = value;
  };
  for (const { target, relabel, tmpfs } of options) {
    if (relabel !== undefined && hasAt(spec, target, isBind)) put('relabel', target, relabel);
    if (tmpfs !== undefined && hasAt(spec, target, isTmpfs)) put('tmpfs', target, tmpfs.join(','));
  }
  const withFile = <T extends SecretReference | ConfigReference>(each: T, directory: string): T => {
    const { target } = each;
    if (target?.case !== 'file') return each;
    const path = posix.resolve(directory, target.value.name);
    const file = options.find((other) => other.file && other.target === path)?.file;
    if (file === undefined) return each;
    const { mode = target.value.mode, kept } = file;
    if (kept !== undefined) put('file', path, keptFileText(kept));
    else if ((mode & 0o004) === 0) put('file', path, OWNED);
    return { ...each, target: { ...target, value: { ...target.value, mode } } };
  };
  const secrets = container.secrets.map((each) => withFile(each, '/run/secrets'));
  const configs = container.configs.map((each) => withFile(each, '/'));
  const created = container.mounts
    .filter(isBind)
    .filter(
      ({ source, target }) =>
        !source.includes('{{') &&
        !looksLikeFile(cleanPath(source)) &&
        !options.some((each) => each.needsSource && cleanPath(each.target) === cleanPath(target)),
    );
  const mounts = container.mounts.map((mount) =>
    created.includes(mount) && RUNTIME_DIRECTORY.test(mount.source)
      ? {
          ...mount,
          bindOptions: MountBindOptions.create({ ...mount.bindOptions, createmountpoint: true }),
        }
      : mount,
  );
  const ofService = created
    .filter((mount) => dataKindOf(mount) === 'directory')
    .map(({ target }) => [mountLabelKey('createPath', target), 'true'] as const);
  const shares = options.some(({ file }) => file?.kept) && managersShareFiles(draft);
  const annotations = {
    ...spec.annotations,
    labels: {
      ...Object.fromEntries(ofService),
      ...(shares && { [FILES_LABEL]: 'true' }),
      ...spec.annotations.labels,
    },
  };
  return withContainer(
    { ...spec, annotations },
    { mounts, secrets, configs, labels: { ...labels, ...container.labels } },
  );
}

const nodesOf = ({ task }: ServiceSpec, { current }: Draft): readonly Node[] =>
  current.nodes.filter(runsContainers).filter(constraintTest(task.placement?.constraints ?? []));

/** Whether the service could get a node that ignores the label. */
export function mayIgnore(spec: ServiceSpec, draft: Draft, kind: 'tmpfs' | 'file'): boolean {
  const ability = kind === 'file' ? 'files' : 'options';
  return (
    hasMountLabel(containerOf(spec).labels, kind) &&
    nodesOf(spec, draft).some((node) => !hasMountAbility(node, ability))
  );
}

/** For a service with Swarm's defaults, whose spec must stay as it is. */
export function ignoredMountOptions(spec: ServiceSpec, draft: Draft): readonly string[] {
  if (hasComposeDefaults(spec.annotations)) return [];
  // Only on demand, because a plan asks this of every service in the cluster.
  const enforces = (): boolean =>
    nodesOf(spec, draft).some((node) => hasMountAbility(node, 'selinux'));
  return optionsOf(spec, draft).flatMap(({ target, relabel, tmpfs = [] }) => {
    const ignored =
      relabel !== undefined && enforces() && hasAt(spec, target, isBind) ? [relabel] : tmpfs;
    if (ignored.length === 0) return [];
    return (
      `service ${spec.annotations.name} has Swarm's defaults, so "${ignored.join(',')}" is ignored at ${target}; ` +
      `to apply it, set the service label ${LABELS.defaults.key}=compose`
    );
  });
}
