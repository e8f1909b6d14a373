/** Plans the backups and copies that a file sets for its whole stack, and names the data that they miss (VAPI42). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { singleLine } from '../../../kit/message-lines.ts';
import { hasHooks } from '../../../model/backups/backup-hooks.ts';
import { type DataUse, dataText, declaredSpecData } from '../../../model/data/data.ts';
import { canStayWithFiles } from '../../../model/data/data-sharing.ts';
import { managersShareFiles } from '../compose/compose-mounts.ts';
import { type KeptFile, keptVersionsOf } from '../../../model/data/mount-labels.ts';
import { ANONYMOUS, bindModeOf } from '../../../model/data/node-data.ts';
import {
  inherits,
  isSkipped,
  omittedFiles,
  omittedPaths,
  omittedPathsFix,
  type StackPolicy,
  stackPolicyName,
} from '../../../model/data/stack-policy.ts';
import {
  isLocalVolume,
  isSticky,
  localVolumesOf,
  modeName,
  SETTINGS_PARTS,
} from '../../../model/data/volumes.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import {
  type StackCoverage,
  VolumeMode,
  VolumeSettings,
} from '../../../wire/gen/volume_records.ts';
import { type Finding, warning } from '../../consequences/facts.ts';
import type { Draft } from '../draft.ts';
import { LOSS_TEXTS } from './own-settings.ts';
import { settingsChanges, unfenceableWriters } from './volumes.ts';

const modeOf = ({ desired, current }: Draft, name: string): VolumeMode | undefined =>
  desired.volumes.find((each) => each.name === name)?.mode ?? current.writtenModes?.get(name);

const isCache = (draft: Draft, name: string): boolean =>
  !isSticky(modeOf(draft, name) ?? VolumeMode.FOLLOW);

function whyMissed(draft: Draft, spec: ServiceSpec, use: DataUse): string | undefined {
  const { kind, name, mount, scope } = use;
  if (kind === 'directory')
    return bindModeOf(spec) === 'unpinned' || isSkipped(draft.desired.stackPolicy, use.key)
      ? undefined
      : 'it is a path on the host. Keep data in a named volume, or add ":ro"';
  if (kind === 'anonymous' || mount === undefined) return undefined;
  if (isCache(draft, mount.source)) {
    const isInFiles = draft.desired.volumes.some((each) => each.name === mount.source);
    return isInFiles || modeOf(draft, mount.source) !== VolumeMode.LOOSE
      ? undefined
      : 'it was given mode loose, which stays until another is set. Give it "x-skein: { mode: follow }", or "mode: loose" if it is a cache';
  }
  if (!isLocalVolume(mount))
    return 'it has a driver or driver options. Protect it where it is stored';
  const volume = draft.current.volumes?.find((each) => each.name === name);
  const owner = volume?.record?.stack;
  if (owner && owner !== draft.desired.owner.value)
    return `it belongs to stack ${owner}, whose settings apply`;
  const isGlobal = spec.mode?.case === 'global' || spec.mode?.case === 'globalJob';
  const isSpread =
    spec.mode?.case === 'replicated' &&
    spec.mode.value.replicas > 1n &&
    volume?.mode === VolumeMode.PER_NODE &&
    !isSticky(modeOf(draft, mount.source));
  return isGlobal || isSpread || scope === 'node' || scope === 'task'
    ? 'each node has its own. If it is a cache, give it mode per-node'
    : undefined;
}

function* missedData(draft: Draft): Iterable<string> {
  for (const spec of draft.desired.services) {
    for (const use of declaredSpecData(spec)) {
      const why = use.writes ? whyMissed(draft, spec, use) : undefined;
      if (why !== undefined)
        yield `the stack's backups and copies do not include ${dataText(use)}: ${why}`;
    }
  }
}

/** The specs get their files' labels later in the plan. Of other files than state files, most are never written (BIND32). */
function* missedFiles({ desired }: Draft): Iterable<string> {
  const { stackPolicy, volumeProtections = [], mountOptions = [] } = desired;
  const all = [stackPolicy, ...volumeProtections].map((each) => each?.settings);
  const hasBlock = stackPolicy?.settings?.backup !== undefined;
  if (!all.some((settings) => settings?.copies?.count || (settings?.backup && !hasBlock))) return;
  for (const { name, writes, isState } of mountOptions.flatMap(({ file }) => file?.kept ?? [])) {
    if (!writes || !isState || isSkipped(stackPolicy, name)) continue;
    yield (
      `the stack's ${hasBlock ? '' : 'backups and '}copies do not include file ${singleLine(name)}: it is a single file. If the service writes to it, ` +
      'keep it in a mounted directory; otherwise add ":ro". Once it is written, "skein problems" says how to keep its contents'
    );
  }
}

const omitted = (
  draft: Draft,
  policy: StackPolicy | undefined,
  spec: ServiceSpec,
  files: readonly KeptFile[],
): readonly string[] => [
  ...omittedPaths(policy, spec),
  ...(canStayWithFiles(spec) && managersShareFiles(draft) ? [] : omittedFiles(policy, spec, files)),
];

/** A gap that the stack already has is a problem instead, so that the stack still deploys (VAPI85). */
export function refuseOmissions(draft: Draft): void {
  const { desired, current } = draft;
  const policy = desired.stackPolicy ?? (desired.selection && current.stackPolicy);
  const known = new Set(
    draft
      .owned(current.services)
      .flatMap(({ spec }) => omitted(draft, current.stackPolicy, spec, keptVersionsOf(spec.task))),
  );
  const options = Map.groupBy(desired.mountOptions ?? [], ({ service }) => service);
  for (const spec of [...desired.services, ...(desired.selection?.others ?? [])]) {
    const files =
      options.get(spec.annotations.name)?.flatMap(({ file }) => file?.kept ?? []) ??
      keptVersionsOf(spec.task);
    const paths = [...new Set(omitted(draft, policy, spec, files)).difference(known)];
    if (paths.length === 0) continue;
    draft.refuseThat(
      'conflict',
      { kind: 'service', name: spec.annotations.name },
      `can write to ${paths.join(', ')} on its node, which the stack's backups cannot include. ${omittedPathsFix(paths)}`,
    );
  }
}

function refuseUnfenceable(draft: Draft, policy: StackPolicy): void {
  const mounts = draft.desired.services.flatMap(({ task }) => localVolumesOf(task));
  for (const name of new Set(mounts.map(({ source }) => source))) {
    if (isCache(draft, name) || !inherits(policy, { name, source: name }, 'copies')) continue;
    const [cause] = unfenceableWriters(draft, name);
    const fix = 'To exempt the volume, give it "x-skein: { copies: { failover: manual } }"';
    if (cause !== undefined) draft.refuse('conflict', { kind: 'volume', name }, `${cause}. ${fix}`);
  }
}

/** A file cannot name an anonymous volume, so what a command has set for one stays. */
function coverageOf({ desired, current }: Draft): StackCoverage | undefined {
  const written = desired.stackPolicy?.coverage;
  if (written === undefined) return undefined;
  const namesIn = (list: 'ownBackup' | 'ownCopies'): readonly string[] => {
    const kept = current.stackPolicy?.coverage?.[list].filter((name) => ANONYMOUS.test(name)) ?? [];
    return [...new Set([...written[list], ...kept])].toSorted();
  };
  return { ...written, ownBackup: namesIn('ownBackup'), ownCopies: namesIn('ownCopies') };
}

/** The volumes whose own settings give way to the stack's. */
function newlyInheriting(draft: Draft, next: StackPolicy, part: 'backup' | 'copies') {
  const { volumes = [], stackPolicy } = draft.current;
  const services = new Set(draft.desired.services.map(({ annotations }) => annotations.name));
  return volumes.filter(
    ({ record, usedBy }) =>
      record !== undefined &&
      (record.stack === ''
        ? usedBy.some((name) => services.has(name))
        : record.stack === draft.desired.owner.value) &&
      !isCache(draft, record.source) &&
      inherits(next, record, part) &&
      !inherits(stackPolicy, record, part),
  );
}

const danger = (text: string): Finding => warning('unprotected-data', '', '', text);

function* losses(draft: Draft, next: StackPolicy): Iterable<string> {
  const cause = next.coverage?.expendable
    ? 'the files declare its data expendable'
    : 'the top-level x-skein no longer sets them';
  for (const part of ['backup', 'copies'] as const) {
    const before = [draft.current.stackPolicy, ...newlyInheriting(draft, next, part)];
    if (next.settings?.[part] === undefined && before.some((each) => each?.settings?.[part]))
      yield `stack ${draft.desired.owner.value} ${LOSS_TEXTS[part]}, because ${cause}`;
  }
  const ofStack = next.settings?.backup;
  if (ofStack === undefined) return;
  for (const { name, settings } of newlyInheriting(draft, next, 'backup')) {
    const own = settings?.backup;
    if (own && (hasHooks(own) || own.drill || (own.keep && !deepEqual(own.keep, ofStack.keep))))
      yield `volume ${name} loses the hooks, drill or retention of its backups, because the files do not have them; add them to its "x-skein: { backup: ... }"`;
  }
}

/** What volumes stop inheriting because the deploy changes their modes. */
function* lossesByMode({ steps, current }: Draft): Iterable<string> {
  for (const step of steps) {
    if (
      step.op !== 'set-volume-mode' ||
      step.onlyRecords ||
      isSticky(step.mode || VolumeMode.FOLLOW)
    )
      continue;
    for (const { name, record, settings } of current.volumes ?? []) {
      if (record === undefined || ![name, record.source].includes(step.name)) continue;
      const lost = (['backup', 'copies'] as const)
        .filter(
          (part) => settings?.[part] !== undefined && inherits(current.stackPolicy, record, part),
        )
        .map((part) => LOSS_TEXTS[part]);
      if (lost.length > 0)
        yield `volume ${name} ${lost.join(' and ')}, because mode ${modeName(step.mode)} inherits nothing from the stack`;
    }
  }
}

const textsOf = (coverage: StackCoverage | undefined): Record<string, string> => ({
  expendable: String(coverage?.expendable ?? false),
  'with their own backup': coverage?.ownBackup.join(', ') || 'none',
  'with their own copies': coverage?.ownCopies.join(', ') || 'none',
  'skipped paths': coverage?.skippedPaths.join(', ') || 'none',
});

function coverageChanges(
  before: StackCoverage | undefined,
  after: StackCoverage | undefined,
): readonly string[] {
  const old = textsOf(before);
  return Object.entries(textsOf(after)).flatMap(([key, text]) =>
    old[key] === text ? [] : `${key}: ${old[key]} -> ${text}`,
  );
}

/** Call it after `planVolumes`, so that no volume is without settings between two steps. Returns the dangers. */
export function planStackPolicy(draft: Draft): readonly Finding[] {
  const { desired, current } = draft;
  const byMode = Array.from(lossesByMode(draft), danger);
  draft.warnings.push(...new Set(missedFiles(draft)));
  // A deploy of some services removes nothing.
  if (desired.stackPolicy === undefined && (desired.selection || !current.stackPolicy))
    return byMode;
  const name = stackPolicyName(desired.owner.value);
  const subject = { kind: 'volume', name: `defaults of ${desired.owner.value}` } as const;
  const check = current.volumeSettings?.get(name);
  if (check !== undefined && 'refusal' in check) draft.refuse(check.code, subject, check.refusal);
  const settings = desired.stackPolicy?.settings ?? VolumeSettings.create();
  const coverage = coverageOf(draft);
  if (settings.copies?.failover) refuseUnfenceable(draft, { settings, coverage });
  if (settings.backup ?? settings.copies) draft.warnings.push(...new Set(missedData(draft)));
  const request = {
    name,
    settings,
    parts: Object.keys(SETTINGS_PARTS),
    ...(coverage && { coverage }),
  };
  const details = [
    ...settingsChanges(current.stackPolicy?.settings ?? VolumeSettings.create(), request),
    ...coverageChanges(current.stackPolicy?.coverage, coverage),
  ];
  if (details.length === 0) return byMode;
  draft.steps.push({ op: 'set-volume-settings', ...request });
  draft.record('updated', subject, details);
  return [...byMode, ...Array.from(losses(draft, { settings, coverage }), danger)];
}
