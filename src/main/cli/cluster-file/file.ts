/** Reads a cluster file that describes real servers. */
import manifest from '../../../../package.json' with { type: 'json' };
import { POOL_BYTES_MIN } from '../../../shared/host/pool/setup.ts';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import { bytesOf } from '../../../shared/spec/syntax/quantities.ts';
import { ConfigError } from '../../../shared/stack/problems.ts';
import { textOf } from '../../../shared/stack/source/encoding.ts';
import {
  amount,
  flag,
  keys,
  matching,
  names,
  type Output,
  text,
  word,
} from '../../../shared/stack/source/shapes.ts';
import { treeAt } from '../../../shared/stack/source/tree.ts';
import { typographyIn } from '../../../shared/stack/source/typography.ts';
import { treeOf } from '../../../shared/stack/source/yaml.ts';
import type { CreatePool } from '../../../shared/wire/gen/volumes.ts';
import { sshAddress } from '../../cluster/ssh/address.ts';
import { advertiseAddrOf, publicAddrChange } from '../flags/address-flags.ts';
import { checkContextName } from '../remote/contexts.ts';
import { ROLES } from '../setup/units.ts';
import { alerts } from './alerts.ts';
import { backupTargets } from './backup-targets.ts';
import { certificates } from './certificates.ts';
import { dnsProviders } from './dns-providers.ts';
import { registries } from './registries.ts';
import { converted } from './section.ts';
import { settings } from './settings.ts';
import { tokens } from './tokens.ts';

/** Each has an SSH connection for the length of the command. */
const SERVERS_MAX = 100;

export type PoolSource = NonNullable<CreatePool['source']>;

const PATH = converted(matching(/^\/./, 'an absolute path'), (path) => path.replace(/\/$/, ''));

const POOL = converted(
  keys({ size: converted(amount, (size) => bytesOf(size)), device: PATH, directory: PATH }),
  (pool): PoolSource => {
    const { size = 0, device, directory } = pool;
    if (Object.keys(pool).length !== 1)
      throw new SyntaxProblem('expected exactly one of size, device and directory');
    if (device !== undefined) return { case: 'device', value: device };
    if (directory !== undefined) return { case: 'directory', value: directory };
    if (size < POOL_BYTES_MIN)
      throw new SyntaxProblem(`the size must be at least ${POOL_BYTES_MIN >> 20}M, e.g. 50G`);
    return { case: 'fileBytes', value: size };
  },
);

const LABEL = converted(text(), (value, { name }) => {
  if (/^[^=]+$/.test(name)) return value;
  throw new SyntaxProblem('write a label as KEY: VALUE, without "=" in its key');
});

const SERVER = converted(
  keys(
    {
      role: word(...ROLES),
      labels: names(LABEL, 'KEY: VALUE'),
      pool: POOL,
      advertise_addr: converted(text(), advertiseAddrOf),
      public_addr: converted(text(), (value) => ({ value, change: publicAddrChange(value) })),
    },
    ['role'],
  ),
  ({ role = 'worker', labels, ...rest }, { name, place }) => {
    const address = sshAddress(name);
    if (address.socket !== undefined) throw new SyntaxProblem('omit the path');
    const entries = Array.from(labels ?? [], ([key, value = '']) => [key, value] as const);
    return { ...rest, address, place, role, labels: Object.fromEntries(entries) };
  },
);

export type Server = Output<typeof SERVER>;

const hostOf = ({ address }: Server): string =>
  `${address.host.toLowerCase()}:${address.port ?? 22}`;

/** Sorted, so that the order of the lines decides nothing (CFL3). */
const SERVERS = converted(names(SERVER, 'ssh://USER@HOST: { role: manager }'), (all, spot) => {
  const servers = [...all.values()].filter((server) => server !== undefined);
  if (servers.length > SERVERS_MAX)
    throw new SyntaxProblem(`at most ${SERVERS_MAX} servers are allowed`);
  if (!servers.some(({ role }) => role === 'manager'))
    throw new SyntaxProblem('expected at least one server with "role: manager"');
  for (const [, second] of Map.groupBy(servers, hostOf).values()) {
    if (second !== undefined)
      spot.problems.push({ ...second.place, text: `host ${second.address.host} is named twice` });
  }
  return servers.toSorted((a, b) => (hostOf(a) < hostOf(b) ? -1 : 1));
});

const NAME = converted(text(), (name) => {
  checkContextName(name);
  return name;
});

const VERSION = converted(text(), (version) => {
  if (version === manifest.version) return version;
  throw new SyntaxProblem(
    `the file is for version ${version}, and this command is ${manifest.version}; use that version, or change this line`,
  );
});

export const CLUSTER_FILE = keys(
  {
    name: NAME,
    skein: VERSION,
    install_docker: flag,
    install_programs: flag,
    open_ufw: flag,
    servers: SERVERS,
    settings: settings.shape,
    backup_targets: backupTargets.shape,
    dns_providers: dnsProviders.shape,
    registries: registries.shape,
    certificates: certificates.shape,
    alerts: alerts.shape,
    tokens: tokens.shape,
  },
  ['name', 'servers'],
);

export type ClusterFile = Output<typeof CLUSTER_FILE> & {
  readonly name: string;
  readonly servers: readonly Server[];
};

/** @throws ConfigError with everything that is wrong */
export function readServersFile(bytes: Uint8Array, path: string): ClusterFile {
  const { tree, isBroken, problems: ofSyntax } = treeOf(textOf(bytes, path), path);
  if (isBroken) throw new ConfigError(ofSyntax);
  const { place } = tree;
  const refuse = (cause: string): ConfigError => new ConfigError([{ ...place, text: cause }]);
  if (tree.kind === 'nothing')
    throw refuse('the file is empty; "skein cluster export" prints the file of a running cluster');
  if (treeAt(tree, ['servers']) === undefined && treeAt(tree, ['services']) !== undefined)
    throw refuse(
      '"servers" is missing; a file with "services" is for "skein deploy" or "skein up"',
    );
  const problems = [...ofSyntax, ...typographyIn(tree)];
  const file = CLUSTER_FILE.read(tree, { name: '', place, problems });
  if (problems.length > 0 || file?.name === undefined || file.servers === undefined)
    throw new ConfigError(problems);
  return { ...file, name: file.name, servers: file.servers };
}
