/** What a file sets for its volumes. That is stored apart from services, so no task restarts. */
import { volumeNameProblem } from '../model/data/volume-names.ts';
import { parseMode, SETTINGS_PARTS } from '../model/data/volumes.ts';
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import { durationOf } from '../spec/syntax/quantities.ts';
import { shellWords } from '../spec/syntax/words.ts';
import {
  countOf,
  DEFAULT_COPIES,
  DEFAULT_FAILOVER,
  settingsProblem,
} from '../spec/volume-settings.ts';
import {
  type VolumeMode,
  VolumeRetention,
  type VolumeSettings,
  type StackCoverage,
} from '../wire/gen/volume_records.ts';
import type { ClusterShape, VolumeShape } from './schema.ts';

export type VolumeSetting = { readonly name: string; readonly mode: VolumeMode };

/** The settings for copies and backups. `parts` names those that the file has. */
export type VolumeProtection = {
  readonly name: string;
  readonly settings: VolumeSettings;
  readonly parts: readonly string[];
  /** Only for the policy of a stack. */
  readonly coverage?: StackCoverage;
};

type Refuse = (path: readonly string[], problem: string) => void;

export function volumeSettingsOf(
  { volumes }: ClusterShape,
  refuse: Refuse,
): readonly VolumeSetting[] {
  return [...(volumes ?? [])].flatMap(([name, volume]) => {
    const problem = Object.keys(volume ?? {}).length > 0 ? volumeNameProblem(name) : undefined;
    if (problem !== undefined) refuse([name], problem);
    const mode = parseMode(volume?.mode);
    return mode === undefined ? [] : [{ name, mode }];
  });
}

function copiesOf({ copies }: VolumeShape): VolumeSettings['copies'] {
  if (copies === undefined) return undefined;
  const keys = typeof copies === 'string' ? { count: copies } : copies;
  const count = keys.count === undefined ? DEFAULT_COPIES.count : countOf(keys.count);
  const every = keys.every === undefined ? DEFAULT_COPIES.every : durationOf(keys.every);
  const noPause = keys.pause === false;
  if (keys.failover === 'auto') {
    const after = keys.after === undefined ? DEFAULT_FAILOVER.after : durationOf(keys.after);
    const maxLoss =
      keys.max_loss === undefined ? DEFAULT_FAILOVER.maxLoss : durationOf(keys.max_loss);
    return { count, every, noPause, failover: { after, maxLoss } };
  }
  if (keys.after !== undefined || keys.max_loss !== undefined)
    throw new SyntaxProblem('after and max_loss need "failover: auto"');
  return count === 0 ? undefined : { count, every, noPause, failover: undefined };
}

const wordsOf = (command: string | readonly (string | undefined)[] = []): readonly string[] =>
  typeof command === 'string' ? shellWords(command) : command.filter((word) => word !== undefined);

function backupOf({ backup }: VolumeShape): VolumeSettings['backup'] {
  if (backup === undefined || typeof backup === 'string') return undefined;
  const counts = Object.entries(backup.keep ?? {}).map(
    ([key, count = '0']) => [key, countOf(count)] as const,
  );
  return {
    to: backup.to ?? '',
    schedule: backup.schedule ?? '',
    timezone: backup.timezone ?? '',
    keep: backup.keep && VolumeRetention.create(Object.fromEntries(counts)),
    before: wordsOf(backup.before),
    after: wordsOf(backup.after),
    afterRestore: wordsOf(backup.after_restore),
    service: backup.service ?? '',
    noPause: backup.pause === false,
    exclude: wordsOf(backup.exclude),
    drill: backup.drill && {
      schedule: backup.drill.schedule ?? '',
      timeout: backup.drill.timeout === undefined ? undefined : durationOf(backup.drill.timeout),
      check: wordsOf(backup.drill.check),
    },
  };
}

const READERS: Readonly<Record<string, (volume: VolumeShape) => Partial<VolumeSettings>>> = {
  copies: (volume) => ({ copies: copiesOf(volume) }),
  max_pause: ({ max_pause: text }) => ({
    maxPause: text === undefined ? undefined : durationOf(text),
  }),
  backup: (volume) => ({ backup: backupOf(volume) }),
};

const NONE: VolumeSettings = { copies: undefined, maxPause: undefined, backup: undefined };

function readPart(
  volume: VolumeShape,
  part: string,
  refuse: (problem: string) => void,
): Partial<VolumeSettings> {
  try {
    const read = READERS[part]?.(volume) ?? {};
    const problem = settingsProblem({ ...NONE, ...read });
    if (problem !== undefined) refuse(problem);
    return read;
  } catch (error) {
    if (!(error instanceof SyntaxProblem)) throw error;
    refuse(error.message);
    return {};
  }
}

export function protectionOf(volume: VolumeShape, refuse: Refuse): Omit<VolumeProtection, 'name'> {
  const parts = Object.entries(volume).flatMap(([key, value]) =>
    Object.hasOwn(SETTINGS_PARTS, key) && value !== undefined ? [key] : [],
  );
  let settings = NONE;
  for (const part of parts)
    settings = { ...settings, ...readPart(volume, part, (problem) => refuse([part], problem)) };
  return { settings, parts };
}

export function volumeProtectionsOf(
  { volumes }: ClusterShape,
  refuse: Refuse,
): readonly VolumeProtection[] {
  return [...(volumes ?? [])].flatMap(([name, volume = {}]) => {
    const own = protectionOf(volume, (path, problem) => refuse([name, ...path], problem));
    return own.parts.length === 0 ? [] : [{ name, ...own }];
  });
}
