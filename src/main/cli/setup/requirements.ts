/** Gives a host the libraries and programs that it lacks (SET20). */
import { ClientError } from '../../../shared/client/errors.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import type { Facts } from './facts.ts';
import type { Package } from './install.ts';
import {
  ARCHIVERS,
  LIBRARIES,
  packageName,
  packagesScript,
  PROGRAMS,
  type Requirement,
} from './system-packages.ts';

const lacking = ({ missing, packageManager }: Facts, wanted: readonly Requirement[]): string[] =>
  wanted.flatMap((each) => (missing.includes(each.file) ? packageName(each, packageManager) : []));

/** The packages without which the upload cannot be installed. apt brings those of a Debian package. */
export const missingEssentials = (facts: Facts, upload: Package | undefined): readonly string[] =>
  upload === undefined || upload.kind === 'deb'
    ? []
    : lacking(facts, upload.kind === 'archive' ? [...LIBRARIES, ...ARCHIVERS] : LIBRARIES);

/** Returns whether it tried to install anything. @throws ClientError only for a package that the upload needs */
export async function installRequirements(
  address: SshAddress,
  facts: Facts,
  upload: Package | undefined,
  report: (line: string) => void,
): Promise<boolean> {
  const { packageManager } = facts;
  if (packageManager === undefined) return false;
  const install = async (names: readonly string[]): Promise<void> => {
    if (names.length === 0) return;
    report(`installing ${names.join(', ')}`);
    const options = { action: 'install packages', asRoot: true, report };
    await runScript(address, packagesScript(packageManager, names), options);
  };
  const [essentials, programs] = [missingEssentials(facts, upload), lacking(facts, PROGRAMS)];
  await install(essentials);
  await install(programs).catch((error: unknown) => {
    if (!(error instanceof ClientError)) throw error;
    for (const line of new Set(error.message.split('\n'))) report(`warning: ${line}`);
  });
  return essentials.length + programs.length > 0;
}

export const programWarnings = (facts: Facts): readonly string[] => [
  ...PROGRAMS.flatMap((each) =>
    lacking(facts, [each]).map(
      (name) => `warning: ${each.feature} need the package ${name}, which is not installed`,
    ),
  ),
  ...facts.outdatedPrograms.map(
    (problem) => `warning: some features of volumes will be refused: ${problem}`,
  ),
];
