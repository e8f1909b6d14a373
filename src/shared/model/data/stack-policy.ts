/** The backups and copies that a stack sets for all its volumes, and which volumes inherit them (VAPI40). */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { VolumePolicy, VolumeSettings } from '../../wire/gen/volume_records.ts';
import { isWithin, type ReportedData, specDataUses, UNREPORTED } from './data.ts';
import type { KeptFile } from './mount-labels.ts';
import { bindModeOf } from './node-data.ts';

/** No volume's name has a colon. */
const PREFIX = 'stack:';

export const stackPolicyName = (stack: string): string => PREFIX + stack;

export const isStackPolicyName = (name: string): boolean => name.startsWith(PREFIX);

/** What a policy of this name applies to, for messages. */
export const policySubject = (name: string): string =>
  isStackPolicyName(name) ? `stack ${name.slice(PREFIX.length)}` : `volume ${name}`;

export const policyOfStack = (
  policies: readonly VolumePolicy[],
  stack: string,
): VolumePolicy | undefined => policies.find(({ name }) => name === stackPolicyName(stack));

export type StackPolicy = Pick<VolumePolicy, 'settings' | 'coverage'>;

type Named = { readonly name: string; readonly source: string };

/** Whether the stack decides about this part of the volume's settings. */
export function inherits(
  policy: StackPolicy | undefined,
  { name, source }: Named,
  part: 'backup' | 'copies',
): boolean {
  if (policy?.coverage === undefined) return false;
  const { expendable, ownBackup, ownCopies } = policy.coverage;
  const own = part === 'backup' ? ownBackup : ownCopies;
  if (own.includes(name) || own.includes(source)) return false;
  return expendable || policy.settings?.[part] !== undefined;
}

/** The settings that apply to a volume of the stack. */
export function withInherited(
  policy: StackPolicy | undefined,
  volume: Named,
  own: VolumeSettings | undefined,
): VolumeSettings | undefined {
  if (policy === undefined) return own;
  const { settings } = policy;
  const backup = (inherits(policy, volume, 'backup') ? settings : own)?.backup;
  const copies = (inherits(policy, volume, 'copies') ? settings : own)?.copies;
  if ((own ?? backup ?? copies) === undefined) return undefined;
  return { backup, copies, maxPause: own?.maxPause ?? settings?.maxPause };
}

/** @param path an absolute path on a node, or a single file as the Compose file names it */
export const isSkipped = (policy: StackPolicy | undefined, path: string): boolean =>
  policy?.coverage?.skippedPaths.some((each) => isWithin(path, each)) === true;

/** The paths on the host that the service writes to, and that its stack's backups omit without consent (VAPI85). */
export function omittedPaths(
  policy: StackPolicy | undefined,
  spec: ServiceSpec,
  reported: ReportedData = UNREPORTED,
): readonly string[] {
  if (policy?.settings?.backup === undefined || bindModeOf(spec) === 'unpinned') return [];
  return specDataUses(spec, reported)
    .filter((use) => use.kind === 'directory' && use.writes && !isSkipped(policy, use.key))
    .map(({ key }) => key);
}

/** The same for the state files of a service whose files get no volumes (BIND42). */
export function omittedFiles(
  policy: StackPolicy | undefined,
  spec: ServiceSpec,
  files: readonly KeptFile[],
): readonly string[] {
  if (policy?.settings?.backup === undefined || bindModeOf(spec) === 'unpinned') return [];
  return files.flatMap(({ name, writes, isState }) =>
    writes && isState && !isSkipped(policy, name) ? name : [],
  );
}

export const omittedPathsFix = (paths: readonly string[]): string =>
  `Keep data in a named volume, add ":ro", or accept its loss with "x-skein: { backup: { skip: [${paths.join(', ')}] } }"`;
