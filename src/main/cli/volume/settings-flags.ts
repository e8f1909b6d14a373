/** The flags of `volume update` for copies and backups. Each changes one setting and keeps the others. */
import { Flags, type Interfaces } from '@oclif/core';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import { durationOf } from '../../../shared/spec/syntax/quantities.ts';
import { shellWords } from '../../../shared/spec/syntax/words.ts';
import {
  countOf,
  DEFAULT_COPIES,
  DEFAULT_FAILOVER,
  FAILOVER_NEEDS_COPY,
  RETENTION_KEYS,
} from '../../../shared/spec/volume-settings.ts';
import {
  VolumeBackupSettings,
  VolumeDrillSettings,
  type VolumeFailoverSettings,
  VolumeRetention,
  VolumeSettings,
} from '../../../shared/wire/gen/volume_records.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { forFlag } from '../flags/flag-map.ts';

const text = (description: string) => Flags.string({ description });

export const settingsFlags = {
  copies: text('Number of standby copies on other nodes; 0 deletes them'),
  'copy-every': text('Time between standby copies, e.g. 5m, which is the default'),
  'copy-pause': Flags.boolean({
    description:
      'Pause the tasks while a standby copy captures the files, which is the default; a database needs it',
    allowNo: true,
  }),
  failover: text(
    'How a copy takes over when the node is lost: manual, which is the default, or auto',
  ),
  'failover-after': text(
    'For automatic failover: how long the node must have been silent, at least 30s; the default is 5m',
  ),
  'max-loss': text(
    'For automatic failover: how old the copy may have been when the node went silent; the default is 15m',
  ),
  'max-pause': text(
    'Maximum time for which a copy or backup may pause the tasks, e.g. 30s; the default is 10s',
  ),
  'backup-to': text('Backup target for the volume'),
  'backup-schedule': text('When to back up, e.g. "0 3 * * *"; empty for backups on request only'),
  'backup-timezone': text('Time zone of the backup schedule, e.g. Europe/Berlin; empty for UTC'),
  'backup-keep': text(
    'Backups to keep, e.g. last=3,daily=7,weekly=4,monthly=6, which is the default',
  ),
  'backup-before': text("Command to run in the task's container before a backup; empty for none"),
  'backup-after': text(
    "Command to run in the task's container after a backup's capture; empty for none",
  ),
  'backup-after-restore': text(
    "Command to run in the task's container after a restore; empty for none",
  ),
  'backup-service': text(
    'Service in whose container the backup and restore commands run; needed if several write to the volume',
  ),
  'backup-pause': Flags.boolean({
    description: 'Pause the tasks while a backup captures the files, which is the default',
    allowNo: true,
  }),
  'backup-exclude': Flags.string({
    description:
      'Pattern of files to leave out of backups; repeatable, and replaces the stored patterns',
    multiple: true,
    multipleNonGreedy: true,
  }),
  'backup-drill-check': text(
    'Command that must succeed on the restored data in a restore drill; empty for no drills',
  ),
  'backup-drill-schedule': text(
    'When to run a restore drill, e.g. "0 5 * * 0"; empty for drills on request only',
  ),
  'backup-drill-timeout': text('Time limit of a restore drill, e.g. 1h; the default is 10m'),
  'no-backup': Flags.boolean({
    description: 'Stop backing up the volume; existing backups are kept',
  }),
};

export type SettingsFlags = Partial<Interfaces.InferredFlags<typeof settingsFlags>>;

export const hasSettingsFlag = (flags: object): boolean =>
  Object.entries(flags).some(
    ([key, value]) => Object.hasOwn(settingsFlags, key) && value !== undefined,
  );

function retentionOf(list: string): VolumeRetention | undefined {
  if (list === '') return undefined;
  const entries = list.split(',').map((pair) => {
    const [, key = '', count = ''] = /^\s*(\w+)=(.*?)\s*$/.exec(pair) ?? [];
    if (RETENTION_KEYS.some((known) => known === key)) return [key, countOf(count)] as const;
    throw new SyntaxProblem(`"${pair}" is not KEY=NUMBER with one of ${RETENTION_KEYS.join(', ')}`);
  });
  return VolumeRetention.create(Object.fromEntries(entries));
}

type TextFlag = {
  [K in keyof SettingsFlags]-?: SettingsFlags[K] extends string | undefined ? K : never;
}[keyof SettingsFlags];

/** The flag's value, or `kept` if it was not given. */
function read<T>(flags: SettingsFlags, name: TextFlag, parse: (value: string) => T, kept: T): T {
  const value = flags[name];
  return value === undefined ? kept : forFlag(name, () => parse(value));
}

function drillOf(
  flags: SettingsFlags,
  old = VolumeDrillSettings.create(),
): VolumeDrillSettings | undefined {
  const check = read(flags, 'backup-drill-check', shellWords, old.check);
  if (check.length === 0 && !flags['backup-drill-schedule'] && !flags['backup-drill-timeout'])
    return undefined;
  return {
    check,
    schedule: flags['backup-drill-schedule'] ?? old.schedule,
    timeout: read(flags, 'backup-drill-timeout', durationOf, old.timeout),
  };
}

function backupOf(
  flags: SettingsFlags,
  stored: VolumeBackupSettings | undefined,
): VolumeBackupSettings | undefined {
  const isChanged = Object.entries(flags).some(
    ([key, value]) => key.startsWith('backup-') && value !== undefined,
  );
  if (flags['no-backup'] === true && isChanged)
    throw new CommandError(
      '--no-backup cannot be combined with other backup flags',
      ExitCode.USAGE,
    );
  if (!isChanged) return flags['no-backup'] === true ? undefined : stored;
  const old = stored ?? VolumeBackupSettings.create();
  const schedule = flags['backup-schedule'] ?? old.schedule;
  const drill = drillOf(flags, old.drill);
  return {
    drill,
    to: flags['backup-to'] ?? old.to,
    schedule,
    timezone: flags['backup-timezone'] ?? (schedule === '' && !drill?.schedule ? '' : old.timezone),
    keep: read(flags, 'backup-keep', retentionOf, old.keep),
    before: read(flags, 'backup-before', shellWords, old.before),
    after: read(flags, 'backup-after', shellWords, old.after),
    afterRestore: read(flags, 'backup-after-restore', shellWords, old.afterRestore),
    service: flags['backup-service'] ?? old.service,
    noPause: !(flags['backup-pause'] ?? !old.noPause),
    exclude: flags['backup-exclude']?.filter((pattern) => pattern !== '') ?? old.exclude,
  };
}

function failoverOf(
  flags: SettingsFlags,
  stored: VolumeFailoverSettings | undefined,
): VolumeFailoverSettings | undefined {
  if (flags.failover === 'auto' || (flags.failover === undefined && stored !== undefined)) {
    const old = stored ?? DEFAULT_FAILOVER;
    return {
      after: read(flags, 'failover-after', durationOf, old.after),
      maxLoss: read(flags, 'max-loss', durationOf, old.maxLoss),
    };
  }
  if ((flags.failover ?? 'manual') !== 'manual')
    throw new CommandError('--failover: the values are manual and auto', ExitCode.USAGE);
  if ((flags['failover-after'] ?? flags['max-loss']) !== undefined)
    throw new CommandError('--failover-after and --max-loss need --failover auto', ExitCode.USAGE);
  return undefined;
}

/** @throws CommandError for a value that cannot be read */
export function withFlags(stored: VolumeSettings, flags: SettingsFlags): VolumeSettings {
  const failover = failoverOf(flags, stored.copies?.failover);
  const hasCopies =
    (stored.copies ?? flags['copy-every'] ?? failover) !== undefined ||
    flags['copy-pause'] === false;
  const old = stored.copies ?? DEFAULT_COPIES;
  const count = read(flags, 'copies', countOf, hasCopies ? old.count : 0);
  if (count === 0 && flags.failover === 'auto')
    throw new CommandError(FAILOVER_NEEDS_COPY, ExitCode.USAGE);
  const every = read(flags, 'copy-every', durationOf, old.every);
  const noPause = !(flags['copy-pause'] ?? !old.noPause);
  return {
    copies: count === 0 ? undefined : { count, every, failover, noPause },
    maxPause: read(flags, 'max-pause', durationOf, stored.maxPause),
    backup: backupOf(flags, stored.backup),
  };
}

/** @throws CommandError if the flags are wrong whatever is stored */
export function checkFlags(flags: SettingsFlags): void {
  const copies = { ...DEFAULT_COPIES, failover: DEFAULT_FAILOVER };
  withFlags(VolumeSettings.create({ copies }), flags);
}

/** The protections that end because the flags remove what they depend on. */
export function alsoTurnedOff(stored: VolumeSettings, flags: SettingsFlags): readonly string[] {
  const { copies, backup } = withFlags(stored, flags);
  return [
    ...(stored.copies?.failover && !copies && !flags.failover ? ['automatic failover'] : []),
    ...(stored.backup?.drill && !backup ? ['restore drills'] : []),
  ];
}
