/** What each row of the manual's tables of differences (docs/reference/compose.md) allows. A test compares the subjects. */
import { DIFFERENCES } from '../../../src/shared/client/deploy/compose/compose-differences.ts';
import { isWithin } from '../../../src/shared/model/data/data.ts';
import { COPIED, type Fields } from './fields.ts';
import { HOME } from './model.ts';

export type Difference = {
  readonly field: string;
  /** The field's two values; empty if it is not set. */
  readonly compose: string;
  readonly skein: string;
  /** All fields of Compose's container, and of Skein's. */
  readonly expected: Fields;
  readonly actual: Fields;
  /** What the deploy printed. */
  readonly output: string;
};

type Rule = (difference: Difference) => boolean;

const isOfProject = (mount: string): boolean => new RegExp(`^bind r[ow] ${HOME}[/ ]`).test(mount);
const accessOf = (mount: string): string => (mount.split(' ').includes('ro') ? 'ro' : 'rw');

/** A copy is as writable as its original. A read-only directory has a mount for each of its files. */
function isCopy({ field, compose, skein, expected }: Difference): boolean {
  if (!field.startsWith('Mounts.') || skein === '') return false;
  const originals =
    compose === ''
      ? [...expected].flatMap(([other, mount]) => (isWithin(field, other) ? mount : []))
      : [compose];
  return originals.some((mount) => isOfProject(mount) && accessOf(mount) === accessOf(skein));
}

function isPlatformLabel({ field, compose, skein }: Difference): boolean {
  if (field === 'Labels.traefik.docker.network') return skein.startsWith('"skein-');
  if (compose === '') return /^Labels\.com\.(?:skein|docker\.swarm|docker\.stack)\./.test(field);
  return skein === '' && /^Labels\.com\.docker\.compose\.(?!project$|service$)/.test(field);
}

/** The fields that an ignored key sets under Compose. */
export const IGNORED_KEYS: Readonly<Record<string, RegExp>> = {
  annotations: /^Annotations\./,
  blkio_config: /^Blkio/,
  cgroup: /^CgroupnsMode$/,
  cgroup_parent: /^CgroupParent$/,
  cpu_count: /^CpuCount$/,
  cpu_percent: /^CpuPercent$/,
  device_cgroup_rules: /^DeviceCgroupRules$/,
  mac_address: /^MacAddress$/,
  runtime: /^Runtime$/,
  storage_opt: /^StorageOpt\./,
  uts: /^UTSMode$/,
};

/** By the subject of the row. */
export const DOCUMENTED: Readonly<Record<string, Rule>> = {
  'Mounted project files': isCopy,
  'The Docker socket': ({ compose, skein }) =>
    /^bind r[ow] (?:\/var)?\/run\/docker\.sock /.test(compose) &&
    /^bind .*\.sock /.test(skein) &&
    accessOf(compose) === accessOf(skein),
  IPv6: ({ field, skein }) => /^Networks\..*\.EnableIPv6$/.test(field) && skein === '',
  'Fixed addresses': ({ field, output }) =>
    /^Networks\..*\.FixedAddress$/.test(field) &&
    output.includes(DIFFERENCES['fixed-address'].text),
  'Ignored keys': ({ field, output }) =>
    Object.entries(IGNORED_KEYS).some(
      ([key, fields]) => fields.test(field) && new RegExp(`\\b${key}\\b.*ignored`).test(output),
    ),
  'A command string with `;`, `&`, `\\|`, `<` or `>`': ({ field, compose, skein }) =>
    field === 'Command' &&
    new RegExp(`^${RegExp.escape(compose.slice(0, -2))}(?:","\\d?)?[;&|<>]`).test(skein),
  '`A= # note` in an env file': ({ field, compose, skein }) =>
    field.startsWith('Env.') && compose.startsWith('"#') && skein === '""',
  '`AttachStdin`, `AttachStdout`, `AttachStderr`': ({ field, skein }) =>
    field.startsWith('AttachStd') && skein === '',
  '`Dns`': ({ field, compose, skein }) => field === 'Dns' && skein.endsWith(compose.slice(1)),
  '`ExposedPorts`': ({ field, skein }) => field.startsWith('ExposedPorts.') && skein === '',
  '`Healthcheck`': ({ field, compose, skein }) =>
    field === 'Healthcheck.StartInterval' && compose === '' && skein === String(2e9),
  '`Hostname`': ({ field, compose }) => field === 'Hostname' && compose === '',
  '`Labels`': isPlatformLabel,
  '`LogConfig`': ({ field, expected }) =>
    /^LogConfig\.Config\.max-(?:size|file)$/.test(field) &&
    ![field, 'LogConfig.Config.max-size'].some((own) => expected.has(own)),
  '`MacAddress`': ({ field, compose }) => field === 'MacAddress' && compose === '',
  '`Mounts`': ({ compose, skein }) => compose === COPIED && skein.startsWith('bind ro '),
  '`OomScoreAdj`': ({ field, compose }) => field === 'OomScoreAdj' && compose === '',
  '`RestartPolicy`': ({ field, actual }) =>
    field.startsWith('RestartPolicy.') && actual.get('RestartPolicy.Name') === 'no',
};

export const subjectOf = (difference: Difference): string | undefined =>
  Object.entries(DOCUMENTED).find(([, allows]) => allows(difference))?.[0];
