/** Gives a host the libraries and programs that it lacks (SET20). */
import { ClientError } from '../../../shared/client/errors.ts';
import { versionIn } from '../../../shared/model/nodes/programs.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { type Facts, valuesOf } from './facts.ts';
import type { Package } from './install.ts';
import {
  ARCHIVERS,
  DOCKER_PACKAGES,
  LIBRARIES,
  offersScript,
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

export type Offers = {
  /** Of the packages that can be installed, by name. Empty if the version is unknown. */
  readonly versions: ReadonlyMap<string, string>;
  /** Why the others cannot. */
  readonly whyNot: string;
};

/** Asks about the packages that set-up would install. `obstacles` names those without which the node cannot run. */
export async function findOffers(
  address: SshAddress,
  facts: Facts,
  wanted: {
    readonly upload: Package | undefined;
    readonly installsDocker: boolean;
    readonly installsPrograms: boolean;
  },
): Promise<Offers & { readonly obstacles: readonly string[] }> {
  const { packageManager: manager } = facts;
  if (manager === undefined)
    return {
      versions: new Map(),
      whyNot: 'the host has none of apt-get, dnf and zypper',
      obstacles: [],
    };
  const engines =
    wanted.installsDocker && facts.docker === 'absent' ? DOCKER_PACKAGES[manager] : [];
  const essentials = missingEssentials(facts, wanted.upload);
  const names = [
    ...engines,
    ...essentials,
    ...(wanted.installsPrograms ? lacking(facts, PROGRAMS) : []),
  ];
  const options = { action: 'look up packages', asRoot: true };
  const output =
    names.length === 0 ? '' : await runScript(address, offersScript(manager, names), options);
  const versions = new Map(
    names.flatMap((name) =>
      valuesOf(output, `offer ${name}`).map((text) => [name, versionIn(text)] as const),
    ),
  );
  const [whyNot = `${manager} finds no installable package`] = valuesOf(output, 'error');
  const lacksEngine = engines.length > 0 && !engines.some((name) => versions.has(name));
  const obstacles = [
    ...(lacksEngine ? ['Docker Engine'] : []),
    ...essentials.filter((name) => !versions.has(name)),
  ].map((name) => `${name} cannot be installed (${whyNot}); install it by hand`);
  return { versions, whyNot, obstacles };
}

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
  ...facts.outdatedPrograms
    .values()
    .map((problem) => `warning: some features of volumes will be refused: ${problem}`),
];
