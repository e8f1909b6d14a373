/** No file exhausts the client, and the work of reading grows with the size of the files. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest } from '../../../../test/support/long.ts';
import { readClusterFile } from '../cluster-file.ts';
import { FOLDER, readCompose, withFiles } from '../testing/compose.ts';

type Files = Readonly<Record<string, string>>;

const lines = (length: number, line: (at: number) => string): string =>
  Array.from({ length }, (_, at) => `${line(at)}\n`).join('');
const numbered = (length: number, text: (at: number) => string): Files =>
  Object.fromEntries(Array.from({ length }, (_, at) => [`f${at}.yaml`, text(at)]));
const service = (keys: string): string => `services: { a: { image: a, ${keys} } }`;

const LARGE = 'x'.repeat(100_000);
const DOUBLING = `V0=xx\n${lines(40, (at) => `V${at + 1}=\${V${at}}\${V${at}}`)}`;
const WIDE = `x-wide: &wide [${'a, '.repeat(5000)}]\n`;
const TEXT = 'limit of 100 MiB of text';
const VALUES = 'limit of 1,000,000 values';

const REFUSED: readonly (readonly [
  what: string,
  text: string,
  files: Files,
  at: string,
  limit: string,
])[] = [
  ['doubling variables', service('user: $V40'), { '.env': DOUBLING }, '.env:26', TEXT],
  [
    'aliases of a text',
    `x-a: &a ${LARGE}\n${service(`command: [${'*a, '.repeat(1100)}]`)}`,
    {},
    '1.yaml:2',
    TEXT,
  ],
  [
    'uses of a variable',
    `\n${service(`user: ${'$A'.repeat(1100)}`)}`,
    { '.env': `A=${LARGE}` },
    '1.yaml:2',
    TEXT,
  ],
  ['aliases of a list', `${WIDE}x-b: [${'*wide, '.repeat(201)}]`, {}, '1.yaml:2', VALUES],
  [
    'extends',
    `${WIDE}services:\n  a: { image: a, command: *wide }\n${lines(300, (at) => `  s${at}: { extends: a }`)}`,
    {},
    String.raw`1.yaml:\d+`,
    VALUES,
  ],
  [
    'mounts of a volume',
    `${service(`volumes: [${Array.from({ length: 600 }, (_, at) => `v:/a${at}`).join(', ')}]`)}\nvolumes: { v: { labels: {${lines(2000, (at) => ` l${at}: a,`)} } } }`,
    {},
    '1.yaml:1',
    VALUES,
  ],
  ['open brackets', `\nx-a: ${'['.repeat(1_000_000)}`, {}, '1.yaml:2', 'limit of 100 levels'],
  ['port ranges', service(`ports: [${'1-65535, '.repeat(16)}]`), {}, '1.yaml:1', VALUES],
  [
    'uses of a file',
    `services: {}\nconfigs:\n${lines(1100, (at) => `  c${at}: { file: large }`)}`,
    { large: LARGE },
    String.raw`1.yaml:\d+`,
    TEXT,
  ],
  [
    'a large file',
    `\n${service('env_file: a.env')}`,
    { 'a.env': '#'.repeat(2 ** 24 + 1) },
    '1.yaml:2',
    'limit of 16 MiB',
  ],
  [
    'many tokens',
    `\nx-a: [${','.repeat(2_000_000)}]`,
    {},
    '1.yaml:2',
    'limit of 2,000,000 YAML tokens',
  ],
  ['nesting', `x-a: ${'['.repeat(101)}${']'.repeat(101)}`, {}, '1.yaml:1', 'limit of 100 levels'],
  [
    'nesting by aliases',
    `x-0: &a0 []\n${lines(200, (at) => `x-${at + 1}: &a${at + 1} [*a${at}]`)}`,
    {},
    '1.yaml:100',
    'limit of 100 levels',
  ],
  [
    'nested variables',
    service(`user: "${'${A:-'.repeat(51)}${'}'.repeat(51)}"`),
    {},
    '1.yaml:1',
    'limit of 50',
  ],
  [
    'nested includes',
    'include: [f0.yaml]',
    numbered(101, (at) => `include: [f${at + 1}.yaml]`),
    'f99.yaml:1',
    'limit of 100',
  ],
];

for (const [what, text, files, at, limit] of REFUSED) {
  test(`the limit on ${what} is reported with its file and line`, () => {
    assert.throws(() => readCompose([text], withFiles(files)), {
      name: 'ConfigError',
      message: new RegExp(`^\\S*${at}:\\d+: [^\\n]*${limit}[^\\n]*$`),
    });
  });
}

const includingTwice = (at: number): string =>
  `include: [{ path: f${at + 1}.yaml, env_file: a${at}.env }, { path: f${at + 1}.yaml, env_file: [a${at}.env${', none'.repeat(50)}] }]`;

test('includes that double with new variables at each level end at the limit of file reads', () => {
  const variables = Array.from({ length: 30 }, (_, at) => [`a${at}.env`, `V${at}=1`]);
  const files = {
    ...numbered(30, includingTwice),
    'f30.yaml': 'services: {}',
    none: '',
    ...Object.fromEntries(variables),
  };
  assert.throws(
    () => readCompose(['include: [f0.yaml]'], withFiles(files)),
    /limit of 100,000 file reads/,
  );
});

test('the limit on doubling variables also applies to a cluster file', () => {
  const bytes = Buffer.from(service('user: "${V40}"'));
  assert.throws(
    () => readClusterFile(bytes, `${FOLDER}/cluster.yaml`, withFiles({ '.env': DOUBLING })),
    /\.env:26:1: .*100 MiB/,
  );
});

/** Counts the bytes that are read and the entries that are written to maps, of which every tree is made. */
function workOf(text: string, files: Files): { readonly services: number; readonly work: number } {
  let work = 0;
  const around = withFiles(files);
  const readFile = (path: string): Uint8Array => {
    const bytes = around.readFile(path);
    work += bytes.length;
    return bytes;
  };
  const original = Object.getOwnPropertyDescriptor(Map.prototype, 'set');
  assert.ok(original);
  function counting(this: Map<unknown, unknown>, ...args: readonly unknown[]): unknown {
    work += 1;
    return Reflect.apply(original?.value, this, args);
  }
  Reflect.defineProperty(Map.prototype, 'set', { ...original, value: counting });
  try {
    return { services: readCompose([text], { ...around, readFile }).services.length, work };
  } finally {
    Reflect.defineProperty(Map.prototype, 'set', original);
  }
}

const plain = (name: string): string => `  ${name}: { image: a, environment: [A=$A] }`;
const services = (length: number, line: (at: number) => string): string =>
  `services:\n${lines(length, line)}`;

/** Projects of `count` services. */
const GROWING: Readonly<Record<string, (count: number) => readonly [string, Files]>> = {
  'ten services in each included file': (count) => [
    `include:\n${lines(count / 10, (at) => `  - f${at}.yaml`)}`,
    numbered(count / 10, (file) => services(10, (at) => plain(`s${file}-${at}`))),
  ],
  'services that extend those of one other file': (count) => [
    services(count, (at) => `  s${at}: { extends: { file: base.yaml, service: s${at} } }`),
    { 'base.yaml': services(count, (at) => plain(`s${at}`)) },
  ],
  'one chain of extends': (count) => [
    services(count, (at) =>
      at === count - 1 ? plain(`s${at}`) : `  s${at}: { extends: s${at + 1} }`,
    ),
    {},
  ],
};

for (const [what, project] of Object.entries(GROWING)) {
  longTest(`5,000 services cost about ten times the work of 500: ${what}`, () => {
    const [small, large] = [workOf(...project(500)), workOf(...project(5000))];
    assert.deepEqual([small.services, large.services], [500, 5000]);
    assert.ok(
      large.work > 9 * small.work && large.work < 11 * small.work,
      `${small.work}, ${large.work}`,
    );
  });
}

const workOfDoubling = (depth: number): number => {
  const files = numbered(depth + 1, (at) =>
    at === depth ? service('') : `include: [f${at + 1}.yaml, f${at + 1}.yaml]`,
  );
  return workOf('include: [f0.yaml]', files).work;
};

test('a file that is included twice at each level is loaded once', () => {
  assert.ok(workOfDoubling(50) < 11 * workOfDoubling(5));
});

test('a syntax error on a line of 200,000 quotes is reported', () => {
  assert.throws(
    () => readCompose([`"${'""'.repeat(100_000)}x\n a: b: c\n`], withFiles({})),
    /1\.yaml:1:3: unexpected text after the closing quote/,
  );
});
