/** Plans the modes, copies and backups that a file sets for its volumes. */
import { deepEqual } from '../../../kit/deep-equal.ts';
import {
  hasHooks,
  hookCandidates,
  severalWritersText,
} from '../../../model/backups/backup-hooks.ts';
import { localVolumesOf, modeName, SETTINGS_PARTS } from '../../../model/data/volumes.ts';
import { settingsTexts } from '../../../spec/volume-settings.ts';
import { VolumeMode, VolumeSettings } from '../../../wire/gen/volume_records.ts';
import { type Draft, isPlaceholder, nameOf } from '../draft.ts';
import { namesWithSettings } from '../volume-owners.ts';
import { notComparedWarning } from './hidden-values.ts';
import { droppedProtection, ownSettingsOf } from './own-settings.ts';
import { checkVolumeOwners } from './volume-clashes.ts';
import { unfenceableText, whyUnfenceable } from '../../../model/data/unfenceable.ts';
import type { VolumeProtection } from '../../../stack/volume-settings.ts';
import { scopedName } from '../../../model/stack-names.ts';
import { stackOf } from '../../../stack/labels.ts';
import type { Transition } from '../order.ts';
import { withDependencies } from '../../../model/depends-on.ts';
import { awaitedJobs } from '../../../model/services/releases.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { Cluster } from '../../cluster.ts';
import { ifOffered } from '../../consequences/check.ts';

/** The changes in words; undefined if the leader refuses them. */
type Details = readonly string[] | undefined;

/** Whether the volume has these settings without a record of a deploy, as after version 0.8 has deployed them. */
function lacksRecord({ current }: Draft, name: string, keys: readonly string[]): boolean {
  const policy = current.volumePolicies?.get(name);
  return policy !== undefined && keys.some((key) => !Object.hasOwn(policy.deployedBy, key));
}

const modeText = (mode: VolumeMode): string => modeName(mode) || 'default';

function planMode(draft: Draft, name: string): Details {
  const { desired, current } = draft;
  const isDropped = current.droppedSettings?.get(name)?.includes('mode');
  const mode = isDropped
    ? VolumeMode.UNSET
    : desired.volumes.find((each) => each.name === name)?.mode;
  if (mode === undefined) return [];
  const check = current.volumeModes.get(name) ?? {
    changed: true,
    previous: VolumeMode.UNSET,
  };
  if ('refusal' in check) {
    draft.refuse(check.code, { kind: 'volume', name }, check.refusal);
    return undefined;
  }
  const step = { op: 'set-volume-mode', name, mode, stack: desired.owner.value } as const;
  if (!check.changed) {
    if (lacksRecord(draft, name, ['mode'])) draft.steps.push({ ...step, onlyRecords: true });
    return [];
  }
  draft.steps.push(step);
  return [`mode: ${modeText(check.previous)} -> ${modeText(mode)}`];
}

/** The services of the files in which the volume's hooks could run, unless its settings name one. */
function hookServicesOf(
  { desired }: Draft,
  name: string,
  { backup }: VolumeSettings,
): readonly string[] {
  if (backup === undefined || !hasHooks(backup) || backup.service !== '') return [];
  // Such a template gives each service a volume of its own.
  if (name.includes('.Service.')) return [];
  return hookCandidates(
    desired.services.flatMap((spec) =>
      localVolumesOf(spec.task).flatMap((mount) => (mount.source === name ? { spec, mount } : [])),
    ),
  );
}

function loadsVolume(
  draft: Draft,
  { name, settings }: VolumeProtection,
  service: Service,
): boolean {
  if (!settings.backup?.afterRestore.length) return false;
  const keys = [settings.backup.service || hookServicesOf(draft, name, settings)].flat();
  return keys.some((key) =>
    [key, scopedName(stackOf(service) ?? '', key)].includes(nameOf(service)),
  );
}

/** Puts new services that run `after_restore` first: the leader holds back the others only once these exist (BAK60). */
export function loadersFirst(
  draft: Draft,
  transitions: readonly Transition[],
): readonly Transition[] {
  const { volumeProtections = [] } = draft.desired;
  const loaders = transitions.filter(
    ({ role, after }) =>
      role === 'created' && volumeProtections.some((each) => loadsVolume(draft, each, after)),
  );
  return [...new Set([...loaders, ...transitions])];
}

/**
 * The jobs that run before restored data is loaded, because the new service that loads it waits for them (BAK46).
 *
 * @param remaining the services after the deploy
 */
export async function earlyJobWarnings(
  { backups, volumes }: Cluster,
  draft: Draft,
  remaining: readonly Service[],
): Promise<string[]> {
  const created = remaining.filter(({ id }) => isPlaceholder(id));
  const early = (draft.desired.volumeProtections ?? []).flatMap((volume) => {
    const loaders = created.filter((each) => loadsVolume(draft, volume, each));
    const jobs = [...withDependencies(loaders, created)].flatMap(({ spec }) => awaitedJobs(spec));
    return Array.from(new Set(jobs), (job) => ({ job, name: volume.name }));
  });
  if (early.length === 0) return [];
  const { states = [] } = (await ifOffered(backups.ListStates({}))) ?? {};
  const open = new Set(states.flatMap((each) => (each.hookOperationId ? each.recordId : [])));
  const listed = open.size === 0 ? undefined : await ifOffered(volumes.ListNamedVolumes({}));
  return early
    .filter(({ name }) => listed?.volumes.some((each) => each.name === name && open.has(each.id)))
    .map(
      ({ job, name }) =>
        `job ${job} runs before the after_restore command of volume ${name} loads the restored data, because that command's service waits for the job. ` +
        "If the job needs that data, run the command in the database's service",
    );
}

/** The leader would refuse these services, but only in the middle of the deploy. */
export const unfenceableWriters = ({ desired }: Draft, name: string): readonly string[] =>
  desired.services.flatMap(({ task, annotations }) => {
    const writes = localVolumesOf(task).some(
      ({ source, readonly }) => source === name && !readonly,
    );
    const why = writes ? whyUnfenceable(task, (target) => target === 'host') : undefined;
    return why === undefined ? [] : unfenceableText(annotations.name, name, why);
  });

function planSettings(draft: Draft, name: string): Details {
  const protection = draft.desired.volumeProtections?.find((each) => each.name === name);
  if (protection === undefined) return [];
  const check = draft.current.volumeSettings?.get(name) ?? { changed: true, previous: undefined };
  if ('refusal' in check) {
    draft.refuse(check.code, { kind: 'volume', name }, check.refusal);
    return undefined;
  }
  const [escape] = protection.settings.copies?.failover ? unfenceableWriters(draft, name) : [];
  if (escape !== undefined) {
    draft.refuse('conflict', { kind: 'volume', name }, escape);
    return undefined;
  }
  const { settings, parts } = protection;
  const step = {
    op: 'set-volume-settings',
    ...protection,
    stack: draft.desired.owner.value,
  } as const;
  if (!check.changed) {
    if (lacksRecord(draft, name, parts)) draft.steps.push({ ...step, onlyRecords: true });
    return [];
  }
  const previous = check.previous ?? VolumeSettings.create();
  const candidates = deepEqual(previous.backup, settings.backup)
    ? []
    : hookServicesOf(draft, name, settings);
  if (candidates.length > 1) {
    draft.refuse('conflict', { kind: 'volume', name }, severalWritersText(candidates));
    return undefined;
  }
  draft.steps.push(step);
  return settingsChanges(previous, protection);
}

export function settingsChanges(
  previous: VolumeSettings,
  { settings, parts }: VolumeProtection,
): readonly string[] {
  const [before, after] = [settingsTexts(previous), settingsTexts(settings)];
  return Object.entries(SETTINGS_PARTS)
    .filter(([part, field]) => parts.includes(part) && !deepEqual(previous[field], settings[field]))
    .map(
      ([part]) =>
        `${part}: ${before[part] === after[part] ? 'changed' : `${before[part]} -> ${after[part]}`}`,
    );
}

function warnIfIgnored({ current, warnings }: Draft, name: string, owner: string): void {
  const checks = [current.volumeModes.get(name), current.volumeSettings?.get(name)];
  if (!checks.some((check) => check !== undefined && ('refusal' in check || check.changed))) return;
  warnings.push(
    `the settings of volume ${name} in these files are ignored, because it belongs to stack ${owner}. ` +
      'Set them in that stack, or with "skein volume update"',
  );
}

export function planVolumes(draft: Draft): void {
  const otherOwners = checkVolumeOwners(draft);
  const names = new Set(namesWithSettings(draft.desired));
  if (draft.current.onlyReads && names.size > 0) {
    draft.warnings.push(
      notComparedWarning('the modes, copies and backups of these volumes', names),
    );
    return;
  }
  for (const name of names.union(draft.current.droppedSettings ?? new Set<string>())) {
    const owner = otherOwners.get(name);
    if (owner !== undefined) {
      warnIfIgnored(draft, name, owner);
      continue;
    }
    const ofMode = planMode(draft, name);
    const ofSettings = ofMode && planSettings(draft, name);
    if (ofMode === undefined || ofSettings === undefined) continue;
    const ofDropped = settingsChanges(ownSettingsOf(draft, name), droppedProtection(draft, name));
    const details = [...ofMode, ...ofSettings, ...ofDropped];
    if (details.length === 0) draft.record('unchanged', { kind: 'volume', name });
    else draft.record('updated', { kind: 'volume', name }, details);
  }
}
