/** Plans the settings that a volume has of its own although the files lack them: they go, or stay with a note (VAPI86 to VAPI88). */
import { inherits, isStackPolicyName, withInherited } from '../../../model/data/stack-policy.ts';
import { localVolumesOf, modeName, SETTINGS_PARTS } from '../../../model/data/volumes.ts';
import type { VolumeProtection } from '../../../stack/volume-settings.ts';
import { VolumeMode, VolumeSettings } from '../../../wire/gen/volume_records.ts';
import { type Finding, warning } from '../../consequences/facts.ts';
import type { Draft } from '../draft.ts';
import { keysInFiles } from '../dropped-settings.ts';
import { declaredIn } from '../volume-owners.ts';

export const LOSS_TEXTS = {
  backup: 'gets no more backups',
  copies: 'loses its standby copies',
} as const;

/**
 * The dropped parts with the stack's values.
 * COMPAT(0.8): A leader of that version stores these values, and so ends no protection unasked.
 */
export function droppedProtection({ desired, current }: Draft, name: string): VolumeProtection {
  const mode =
    desired.volumes.find((each) => each.name === name)?.mode ?? current.writtenModes?.get(name);
  const isCache = mode === VolumeMode.LOOSE || mode === VolumeMode.PER_NODE;
  const policy = isCache ? undefined : desired.stackPolicy;
  const none = VolumeSettings.create();
  return {
    name,
    settings: withInherited(policy, { name, source: name }, none) ?? none,
    parts: (current.droppedSettings?.get(name) ?? []).filter((key) => key !== 'mode'),
  };
}

export const ownSettingsOf = ({ current }: Draft, name: string): VolumeSettings =>
  current.volumePolicies?.get(name)?.settings ?? VolumeSettings.create();

function* dangersOf(draft: Draft, { name, settings, parts }: VolumeProtection): Iterable<Finding> {
  const check = draft.current.volumeModes.get(name);
  if (check !== undefined && 'changed' in check && check.rivalHostnames?.length) {
    const text =
      `volume ${name} exists on nodes ${check.rivalHostnames.join(', ')}, and without mode per-node only the copy in use counts. ` +
      'To choose another, first deploy the placement constraint node.hostname == NODE, and then remove the mode';
    yield { ...warning('left-behind', '', name, text), dangerous: true };
  }
  const isLocal = draft.desired.services.some(({ task }) =>
    localVolumesOf(task).some(({ source }) => source === name),
  );
  const own = ownSettingsOf(draft, name);
  const lost = (['backup', 'copies'] as const)
    .filter((part) => isLocal && parts.includes(part) && own[part] && !settings[part])
    .map((part) => LOSS_TEXTS[part]);
  if (lost.length === 0) return;
  const text = `volume ${name} ${lost.join(' and ')}, because the files no longer set them`;
  yield warning('unprotected-data', '', name, text);
}

/** Without a schedule, backups are made only on request. */
function* endedSchedules(draft: Draft): Iterable<Finding> {
  const { desired, current, steps } = draft;
  for (const step of steps) {
    if (step.op !== 'set-volume-settings' || !step.parts.includes('backup')) continue;
    const { name, settings } = step;
    const isStack = isStackPolicyName(name);
    const inUse = current.volumes?.find((each) => [each.name, each.record?.source].includes(name));
    const before = isStack
      ? current.stackPolicy?.settings
      : (inUse?.settings ?? ownSettingsOf(draft, name));
    if (!before?.backup?.schedule || settings.backup?.schedule !== '') continue;
    const subject = isStack ? `stack ${desired.owner.value}` : `volume ${name}`;
    const text = `${subject} gets no more automatic backups, because the files no longer have their schedule`;
    yield warning('unprotected-data', '', name, text);
  }
}

function noteKept({ desired, current, notes }: Draft): void {
  const declared = desired.services.flatMap((spec) => declaredIn(spec));
  for (const name of new Set(declared.map(({ source }) => source))) {
    const policy = current.volumePolicies?.get(name);
    if (policy === undefined) continue;
    const { mode, isChosen, settings, deployedBy } = policy;
    const isKept = (key: string): boolean =>
      !Object.hasOwn(deployedBy, key) && !keysInFiles(desired, name).includes(key);
    // The leader sets `per-node` for a volume with driver options.
    const hasMode = mode === VolumeMode.PER_NODE ? isChosen : mode !== VolumeMode.UNSET;
    const parts = Object.entries(SETTINGS_PARTS).filter(
      ([part, field]) =>
        settings?.[field] !== undefined &&
        isKept(part) &&
        (field === 'maxPause' || !inherits(desired.stackPolicy, { name, source: name }, field)),
    );
    const kept = [
      ...(hasMode && isKept('mode') ? [`mode ${modeName(mode)}`] : []),
      ...parts.map(([part]) => part),
    ];
    if (kept.length > 0)
      notes.push(
        `volume ${name} keeps settings that the files do not have: ${kept.join(', ')}. Add them to its x-skein, or change them with "skein volume update"`,
      );
  }
}

/** Call it after `planStackPolicy`, so that no volume is without settings between two steps. Returns the dangers. */
export function planOwnSettings(draft: Draft): readonly Finding[] {
  const { desired, current, steps } = draft;
  noteKept(draft);
  const dropped = Array.from(current.droppedSettings?.keys() ?? [], (name) =>
    droppedProtection(draft, name),
  );
  for (const each of dropped.filter(({ parts }) => parts.length > 0))
    steps.push({ op: 'set-volume-settings', ...each, stack: desired.owner.value, drops: true });
  return [...dropped.flatMap((each) => [...dangersOf(draft, each)]), ...endedSchedules(draft)];
}
