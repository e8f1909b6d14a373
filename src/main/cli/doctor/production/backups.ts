/** Whether a volume's backups would survive its host, and are known to restore. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { BackupTargetStatus } from '../../../../shared/wire/gen/backups.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { ageText } from '../../present/age.ts';
import type { Facts } from './facts.ts';
import type { Fix, Verdict } from './finding.ts';
import { inherits, policyOfStack } from '../../../../shared/model/data/stack-policy.ts';
import { referenceOf } from '../../../../shared/model/data/volume-reference.ts';

export const DAILY = '0 3 * * *';
export const CREATE_TARGET =
  'skein backup target create TARGET s3:URL --passphrase-file FILE --credentials-file FILE';
const WEEKLY = '0 5 * * 0';
/** Monthly drills are enough. */
const PROOF_LASTS_MS = 35 * 86_400_000;

export class VolumeBackups {
  readonly #facts: Facts;
  readonly #volume: NamedVolume;

  constructor(facts: Facts, volume: NamedVolume) {
    this.#facts = facts;
    this.#volume = volume;
  }

  /** Why no backup would bring the data back; undefined if one would. */
  lack(): (Fix & { readonly text: string }) | undefined {
    const { id, backupAt, drillError, settings } = this.#volume;
    const state = this.#facts.backupStates.find(({ recordId }) => recordId === id);
    if (state === undefined || backupAt === undefined) {
      const chosen = this.#facts.targets.find(({ target }) => target.name === settings?.backup?.to);
      const obstacle = chosen && this.flawOf(chosen);
      return { text: `it has no backup${obstacle ? ` (${obstacle})` : ''}`, ...this.#setUp() };
    }
    // A target is listed before its first backup, which may have failed.
    const used = state.targetIds.slice(
      Number(state.failure !== undefined && state.targetIds.length > 1),
    );
    const targets = this.#facts.targets.filter(({ target }) => used.includes(target.id));
    const status = targets.find(({ target }) => target.name === settings?.backup?.to) ?? targets[0];
    const flaw = status === undefined ? 'its backup target was removed' : this.flawOf(status);
    if (flaw !== undefined) return { text: flaw, ...this.#setUp() };
    const repeat = (text: string, verb: string) => ({
      text,
      advice: 'Fix the cause that "skein problems" names',
      commands: [this.#command(verb)],
    });
    if (state.wasEmpty) return repeat('its last backup is empty', 'create');
    if (state.maintenanceFailure !== undefined)
      return repeat('the check of its backups has failed', 'check');
    return drillError === '' ? undefined : repeat('its last restore drill has failed', 'drill');
  }

  /** For a volume that is left out of its stack's backups: the volume whose hooks dump and load its service's data. */
  dump(): NamedVolume | undefined {
    const { volumes, stackPolicies } = this.#facts;
    const { record, settings, usedBy } = this.#volume;
    if (!record || settings?.backup || usedBy.length === 0) return undefined;
    const own = policyOfStack(stackPolicies, record.stack)?.coverage?.ownBackup ?? [];
    if (!own.includes(record.name)) return undefined;
    return volumes.find(
      (other) =>
        other.settings?.backup?.before.length &&
        other.settings.backup.afterRestore.length > 0 &&
        usedBy.every((service) => other.usedBy.includes(service)),
    );
  }

  /** For backups that would bring the data back. */
  *risks(): Iterable<Verdict> {
    const { name, settings, backupAt, backupError, restoreProof: proof } = this.#volume;
    const { nowMs, targets } = this.#facts;
    const backup = settings?.backup;
    const stale = (cause: string) =>
      ({
        code: 'stale-backup',
        severity: 'risk',
        text: `the last backup of volume ${name} is ${ageText(nowMs - millisOf(backupAt))} old, and ${cause}`,
      }) as const;
    if (targets.some(({ target, isReadOnly }) => isReadOnly && target.name === backup?.to))
      yield {
        ...stale('its target is read-only'),
        advice: 'Make sure that no other copy of this cluster is in use',
        commands: [skeinCommand('backup', 'resume')],
      };
    else if (!backup?.schedule) yield { ...stale('it has no schedule'), ...this.#setUp() };
    else if (backupError !== '')
      yield {
        ...stale('backups fail'),
        advice: `Fix the cause: ${backupError}`,
        commands: [this.#command('create')],
      };
    const ageMs = nowMs - millisOf(proof?.at);
    if (backup === undefined || ageMs < PROOF_LASTS_MS) return;
    const { drill } = backup;
    const flags = [
      ...(drill ? [] : ['--backup-drill-check', 'COMMAND']),
      ...(drill?.schedule ? [] : ['--backup-drill-schedule', WEEKLY]),
    ];
    const unproven = {
      code: 'unproven-backup',
      severity: 'risk',
      text: `no drill has checked a backup of volume ${name}${proof ? ` for ${ageText(ageMs)}` : ''}`,
    } as const;
    if (drill === undefined && this.#isProvenByStack()) yield { ...unproven, severity: 'note' };
    else if (this.#volume.usedBy.length === 0)
      yield { ...unproven, advice: 'A drill needs a service that mounts the volume' };
    else
      yield {
        ...unproven,
        advice: drill
          ? ''
          : 'Choose a COMMAND for its container that fails unless the data is there',
        commands: [...this.#update(flags), this.#command('drill')],
        compose:
          flags.length === 0
            ? ''
            : `x-skein: { backup: { to: ${backup.to}, drill: { schedule: "${WEEKLY}", check: ${drill ? JSON.stringify(drill.check) : 'COMMAND'} } } }`,
      };
  }

  /** Whether the volume has its stack's backups, and a drill of another volume has shown that those restore. */
  #isProvenByStack(): boolean {
    const { volumes, stackPolicies, nowMs } = this.#facts;
    const { record, settings } = this.#volume;
    if (!record || !inherits(policyOfStack(stackPolicies, record.stack), record, 'backup'))
      return false;
    return volumes.some(
      ({ record: other, restoreProof: proof }) =>
        other?.stack === record.stack &&
        proof?.target === settings?.backup?.to &&
        nowMs - millisOf(proof?.at) < PROOF_LASTS_MS,
    );
  }

  flawOf({ target, localTo, diskError }: BackupTargetStatus): string | undefined {
    if (diskError !== '') return `backup target ${target.name} cannot be read (${diskError})`;
    const isHere = this.#facts.hosts.nodes.some(
      (node) => nodeName(node) === localTo && this.#volume.nodeIds.includes(node.id),
    );
    return isHere ? `backup target ${target.name} is on the same host` : undefined;
  }

  #setUp(): Fix {
    const backup = this.#volume.settings?.backup;
    const usable = this.#facts.targets.filter(
      (each) => !each.isReadOnly && this.flawOf(each) === undefined,
    );
    // The leader's own directory is probably not mounted on the volume's node.
    const status =
      usable.find(({ target }) => target.name === backup?.to) ??
      usable.find(({ localTo }) => localTo === '');
    const to = status?.target.name ?? 'TARGET';
    const schedule = backup?.schedule || DAILY;
    const isSet = backup?.to === to && backup.schedule !== '';
    return {
      ...(!backup?.schedule && { part: 'backup' }),
      commands: [
        ...(status ? [] : [CREATE_TARGET]),
        ...this.#update(isSet ? [] : ['--backup-to', to, '--backup-schedule', schedule]),
        this.#command('create'),
      ],
      compose: isSet
        ? ''
        : `x-skein: { backup: { to: ${to}, schedule: ${JSON.stringify(schedule)} } }`,
    };
  }

  #update(flags: readonly string[]): readonly string[] {
    return flags.length === 0
      ? []
      : [skeinCommand('volume', 'update', ...flags, this.#volume.name)];
  }

  #command(verb: string): string {
    return skeinCommand('backup', verb, referenceOf(this.#volume, this.#facts.volumes));
  }
}
