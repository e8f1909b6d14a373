/** The outside programs whose versions matter: the oldest that Skein accepts, and what to tell the user. */
import type { VolumeAbilities } from '../../wire/gen/volume_jobs.ts';

export type ProgramName = 'rsync' | 'restic' | 'nft';

const PROGRAMS = {
  rsync: {
    minimum: '3.2.3',
    install: 'run "apt install rsync"',
    upgrade: 'upgrade the package rsync',
  },
  restic: {
    // Older ones cannot open the repositories of newer ones, and ignore patterns that start with "!".
    minimum: '0.14.0',
    install: 'run "apt install restic"',
    upgrade:
      'install a release from https://github.com/restic/restic/releases as /usr/local/bin/restic',
  },
  nft: {
    minimum: '0.9.8',
    install: 'run "apt install nftables"',
    upgrade: 'upgrade the package nftables',
  },
} as const;

/** The oldest restic that restores sparse files. */
const SPARSE_RESTIC = '0.15.0';

/** The version in a program's output; empty if there is none. */
export const versionIn = (output: string): string =>
  /(?<![\d.])\d{1,4}\.\d{1,4}\.\d{1,4}/.exec(output)?.[0] ?? '';

const isAtLeast = (version: string, minimum: string): boolean =>
  version.localeCompare(minimum, 'en', { numeric: true }) >= 0;

export const notInstalled = (name: ProgramName): string =>
  `${name} is not installed; ${PROGRAMS[name].install}`;

/** Empty if the version is new enough. */
export function versionProblem(name: ProgramName, version: string): string {
  const { minimum, upgrade } = PROGRAMS[name];
  if (isAtLeast(version, minimum)) return '';
  const what = version === '' ? 'prints no version' : `${version} is too old`;
  return `${name} ${what}, and Skein needs ${minimum} or newer; ${upgrade}`;
}

export const restoresHoles = (resticVersion: string): boolean =>
  isAtLeast(resticVersion, SPARSE_RESTIC);

/** Empty if the node has not reported one. */
export const reportedVersion = (
  abilities: VolumeAbilities | undefined,
  name: ProgramName,
): string => abilities?.programs.find((each) => each.name === name)?.version ?? '';

/** Why a node cannot use a program; empty if it can. */
export function reportedProblem(abilities: VolumeAbilities, name: ProgramName): string {
  const status = abilities.programs.find((each) => each.name === name);
  if (status !== undefined) return status.problem;
  const isInstalled = { rsync: abilities.hasRsync, restic: abilities.hasRestic, nft: true }[name];
  return isInstalled ? '' : notInstalled(name);
}
