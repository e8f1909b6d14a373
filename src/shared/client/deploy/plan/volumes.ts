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
import { type Draft, nameOf } from '../draft.ts';
import { checkVolumeOwners } from './volume-clashes.ts';
import { unfenceableText, whyUnfenceable } from '../../../model/data/unfenceable.ts';
import type { VolumeProtection } from '../../../stack/volume-settings.ts';
import { scopedName } from '../../../model/stack-names.ts';
import { stackOf } from '../../../stack/labels.ts';
import type { Transition } from '../order.ts';

/** The changes in words; undefined if the leader refuses them. */
type Details = readonly string[] | undefined;

function planMode(draft: Draft, name: string): Details {
  const mode = draft.desired.volumes.find((each) => each.name === name)?.mode;
  if (mode === undefined) return [];
  const check = draft.current.volumeModes.get(name) ?? {
    changed: true,
    previous: VolumeMode.UNSET,
  };
  if ('refusal' in check) {
    draft.refuse(check.code, { kind: 'volume', name }, check.refusal);
    return undefined;
  }
  if (!check.changed) return [];
  const before = check.previous === VolumeMode.UNSET ? 'default' : modeName(check.previous);
  draft.steps.push({ op: 'set-volume-mode', name, mode });
  return [`mode: ${before} -> ${modeName(mode)}`];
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

/** Puts new services that run `after_restore` first: the leader holds back the others only once these exist (BAK60). */
export function loadersFirst(
  draft: Draft,
  transitions: readonly Transition[],
): readonly Transition[] {
  const names = (draft.desired.volumeProtections ?? []).flatMap(({ name, settings }) =>
    settings.backup?.afterRestore.length
      ? settings.backup.service || hookServicesOf(draft, name, settings)
      : [],
  );
  const loaders = transitions.filter(
    ({ role, after }) =>
      role === 'created' &&
      names.some((name) => [name, scopedName(stackOf(after) ?? '', name)].includes(nameOf(after))),
  );
  return [...new Set([...loaders, ...transitions])];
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
  if (!check.changed) return [];
  const { settings } = protection;
  const previous = check.previous ?? VolumeSettings.create();
  const candidates = deepEqual(previous.backup, settings.backup)
    ? []
    : hookServicesOf(draft, name, settings);
  if (candidates.length > 1) {
    draft.refuse('conflict', { kind: 'volume', name }, severalWritersText(candidates));
    return undefined;
  }
  draft.steps.push({ op: 'set-volume-settings', ...protection });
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
  const { volumes, volumeProtections = [] } = draft.desired;
  for (const name of new Set([...volumes, ...volumeProtections].map((each) => each.name))) {
    const owner = otherOwners.get(name);
    if (owner !== undefined) {
      warnIfIgnored(draft, name, owner);
      continue;
    }
    const ofMode = planMode(draft, name);
    const ofSettings = ofMode && planSettings(draft, name);
    if (ofMode === undefined || ofSettings === undefined) continue;
    const details = [...ofMode, ...ofSettings];
    if (details.length === 0) draft.record('unchanged', { kind: 'volume', name });
    else draft.record('updated', { kind: 'volume', name }, details);
  }
}
