/** Turns a client's output into lines that are the same in every run. */
import type { Finished } from '../support/run.ts';
import type { MaskOption } from './scenario.ts';

export type MaskedResult = { readonly code: number; readonly lines: readonly string[] };

/** How often a waiting client reports depends on timing. Its last word is not one of these. */
const PROGRESS =
  /^(overall progress|job progress|active tasks|\d+\/\d+:|verify: Waiting|verify: Detected|<node:[^>]+>: |desired root digest|rotated (TLS|CA) certificates|rollback: )/;

/** CLI 28 joins labels in random order. */
const JOINED_LABELS = /(?<=Labels = ")[^"]+/g;
const sortList = (list: string): string => list.split(',').toSorted().join();

const REPLACEMENTS: readonly (readonly [RegExp, string])[] = [
  [/-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs, '<certificate>'],
  [/SWMTKN-1-\w{50}-\w{25}/g, '<token>'],
  [/SWMKEY-1-[\w+/]{43}/g, '<unlock key>'],
  [/\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| \+0000 utc)/gi, '<time>'],
  [/(Less than a|About an?|\d+) (second|minute)s?(?= ago)/gi, '<duration>'],
  [/Up (Less than a|About an?|\d+) (second|minute)s?/g, 'Up <duration>'],
  [/\b[\da-f]{64}\b|\b[\da-f]{12}\b/g, '<hex>'],
  [/\b[\da-z]{25}\b/g, '<id>'],
  // Skein's ingress network is a /16 where Docker's is a /24 (AL46).
  [/\b10\.87\.\d+\.\d+\/16\b/g, '<overlay address>/24'],
  [/\b10\.(0|80|87)\.\d+\.\d+\b/g, '<overlay address>'],
  [/\b([\da-f]{2}:){5}[\da-f]{2}\b/g, '<mac>'],
  [/\b30\d{3}\b/g, '<port>'],
  [/\b28\.\d+\.\d+[\w+.~-]*/g, '<engine version>'],
  // The CLI creates a stack's networks in a random order, and stops at the first that is refused.
  [/bad name_(inner|default)/g, 'bad name_<network>'],
  [/('PID': )[1-9]\d*/g, '$1<number>'],
  [/(Issuer (Subject|Public Key):\s+)\S+/g, '$1<base64>'],
  [/^(\s*(Architecture|CPUs):\s+)\S+|^(\s*Memory:\s+)\S+GiB/gm, '$1$3<host>'],
];

/** Members of JSON whose values change between runs or hosts. A zero or empty value is still shown. */
const VOLATILE =
  /(\b(Index|PID|time|timeNano|NanoCPUs(?<=Description\.Resources\.NanoCPUs)|MemoryBytes(?<=Description\.Resources\.MemoryBytes)|Architecture|CertIssuerSubject|CertIssuerPublicKey|vxlanid_list) = )(?!0$|""$).+/;

/** One line for each value, such as `Spec.Labels.tier = "front"`, in the order of the keys. */
function flatten(value: unknown, path: string): string[] {
  const entries = typeof value === 'object' && value !== null ? Object.entries(value) : [];
  if (entries.length === 0) return [`${path}${path && ' = '}${JSON.stringify(value)}`];
  if (Array.isArray(value)) return value.flatMap((item, at) => flatten(item, `${path}[${at}]`));
  return entries
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([key, member]) => flatten(member, `${path}${path && '.'}${key}`));
}

function tryFlatten(text: string): string[] | undefined {
  if (!/^[[{]/.test(text)) return undefined;
  try {
    const value: unknown = JSON.parse(text);
    return flatten(Array.isArray(value) && value.length === 1 ? value[0] : value, '');
  } catch {
    return undefined;
  }
}

/** JSON is flattened, whether it is the whole output, Ansible's result, or one of several lines. */
function linesOf(text: string): string[] {
  const [, heading = '', body = ''] = /^(localhost \| \S+ => )?(.*)$/s.exec(text) ?? [];
  const whole = tryFlatten(body);
  if (whole !== undefined) return [heading, ...whole];
  return text.split(/\r?\n/).flatMap((line) => {
    const members = tryFlatten(line);
    return members === undefined ? [line] : [members.map(maskMember).join(', ')];
  });
}

const maskMember = (line: string): string => line.replace(VOLATILE, '$1<volatile>');

/** Clients shorten IDs to 12 characters in tables, and to 10 in Python. */
function withNames(text: string, names: Readonly<Record<string, string>>): string {
  let named = text;
  for (const [value, name] of Object.entries(names)) {
    const isId = /^\w{25,}$/.test(value);
    const forms = isId ? [value, value.slice(0, 12), value.slice(0, 10)] : [value];
    for (const form of forms) named = named.replaceAll(form, name);
  }
  return named;
}

export function mask(
  { code, stdout, stderr }: Finished,
  names: Readonly<Record<string, string>>,
  options: readonly MaskOption[],
): MaskedResult {
  const masked = (text: string, prefix: string): string[] => {
    let plain = withNames(text, names);
    if (options.includes('any-node')) plain = plain.replaceAll(/node-[12]/g, 'node-N');
    if (options.includes('any-slot')) plain = plain.replaceAll(/(?<=[a-z])\.\d+ /g, '.N ');
    plain = linesOf(plain).join('\n').replaceAll(JOINED_LABELS, sortList);
    for (const [pattern, replacement] of REPLACEMENTS) plain = plain.replace(pattern, replacement);
    const lines = plain
      .split('\n')
      .map((line) => (line.includes(', ') ? line : maskMember(line)))
      .map((line) => line.trim().replaceAll(/\s{2,}|\t/g, '  '))
      .filter((line) => line !== '' && !PROGRESS.test(line))
      .map((line) => prefix + line);
    if (!options.includes('unordered')) return lines;
    return [...new Set(lines.map((line) => line.replaceAll(/\[\d+\](?=[. ])/g, '[]')))].toSorted();
  };
  return { code, lines: [...masked(stdout, ''), ...masked(stderr, 'stderr: ')] };
}
