/** Compose files as people type and save them: they mean what a clean one means, or are refused with the cause. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf } from '../../spec/edit.ts';
import type { DesiredCluster } from '../cluster-file.ts';
import { ConfigError } from '../problems.ts';
import { FOLDER, one, readCompose, withFiles } from '../testing/compose.ts';
import { readComposeFiles } from './compose-file.ts';

const around = withFiles(
  {
    'a.env': 'B="two words"\nD=x # note\nexport A=1\n',
    'bad.env': 'A=1\nB="x\n',
  },
  { HOME: '/home/me' },
);
const read = (text: string): DesiredCluster => readCompose([text], around);
const container = (rest: string): ReturnType<typeof containerOf> =>
  containerOf(one(read(`services:\n  a:\n    image: a\n    deploy: {}\n${rest}`)));

/** What is wrong, one a line, without the file's name. */
function problemsOf(text: string | Uint8Array): string {
  try {
    const source = { path: `${FOLDER}/1.yaml`, bytes: Buffer.from(text) };
    readComposeFiles([source], around, { name: 'shop', profiles: [] });
  } catch (error) {
    assert.ok(error instanceof ConfigError, String(error));
    return error.message.replaceAll(`${FOLDER}/1.yaml:`, '');
  }
  return 'none';
}

test('an emptied file removes nothing; services: {} says it on purpose', () => {
  const nothing = /"services" is empty; use "services: {}"/;
  for (const text of [
    '',
    'version: "3"\n',
    'services:\n#  web: { image: a }\n',
    'volumes: { a: }',
  ]) {
    assert.match(problemsOf(text), nothing, text);
  }
  assert.deepEqual(read('services: {}').services, []);
});

/** Each would be another value if YAML read it as a number, a date or a flag. */
const WRITTEN =
  '0123456 1.10 1234e56 012 0x1F 0o17 1085226389215858718 2024-01-01 22:22 1_000 true False no .5 +1 .inf -0'.split(
    ' ',
  );

test('an unquoted value keeps its spelling wherever a Compose file expects text, also in secrets', () => {
  for (const value of WRITTEN) {
    const desired = read(`
services:
  web:
    image: a
    environment: { A: ${value} }
    labels: { a: ${value} }
    command: [sleep, ${value}]
    hostname: ${value}
    secrets: [key]
    deploy: { labels: [a=${value}], placement: { constraints: [node.labels.rack == ${value}] } }
secrets: { key: { content: ${value} } }
`);
    const spec = one(desired);
    const { env, labels, args, hostname } = containerOf(spec);
    assert.deepEqual(
      [
        env,
        labels['a'],
        args,
        hostname,
        spec.annotations.labels['a'],
        spec.task.placement?.constraints,
        Buffer.from(desired.secrets[0]?.data ?? []).toString(),
      ],
      [
        [`A=${value}`],
        value,
        ['sleep', value],
        value,
        value,
        [`node.labels.rack == ${value}`],
        value,
      ],
    );
  }
});

test('a Compose file accepts values with or without quotes, and empty sections', () => {
  const desired = read(`
services:
  a:
    image: a
    environment:
    ports: [{ target: "80", published: "8080" }, 8081:81, 22:22]
    command: [sleep, 3600]
    secrets: [{ source: key, mode: 0440 }, { source: key, target: /b, mode: "0440" }]
    ulimits: { nofile: "65535" }
    deploy: { replicas: "2", resources: { limits: { cpus: 0.5, memory: 64M } } }
secrets: { key: { content: a } }
`);
  const spec = one(desired);
  const { env, args, secrets, ulimits } = containerOf(spec);
  assert.deepEqual([env, args, ulimits[0]?.hard], [[], ['sleep', '3600'], 65_535]);
  assert.ok(secrets.every(({ target }) => target?.value.mode === 0o440));
  assert.deepEqual(
    spec.endpoint?.ports.map(({ publishedPort, targetPort }) => [publishedPort, targetPort]),
    [
      [22, 22],
      [8080, 80],
      [8081, 81],
    ],
  );
  assert.equal(spec.task.resources?.limits?.memoryBytes, 64 << 20);
});

test('a file mode is what people write, or the number that programs print for it', () => {
  for (const [written, mode] of [
    ['0440', 0o440],
    ['"0440"', 0o440],
    ['0o440', 0o440],
    ['440', 0o440],
    ['288', 0o440],
    ['256', 0o400],
    ['292', 0o444],
    ['420', 0o644],
    ['493', 0o755],
    ['511', 0o777],
    ['600', 0o600],
  ] as const) {
    const text = `services: { a: { image: a, configs: [{ source: c, mode: ${written} }] } }`;
    const [config] = containerOf(one(read(`${text}\nconfigs: { c: { content: a } }`))).configs;
    const target = config?.target;
    assert.equal(target?.case === 'file' && target.value.mode, mode, written);
  }
});

test('shared memory has the size that is asked for', () => {
  for (const [written, size] of [
    ['128mb', 128 << 20],
    ['1g', 1 << 30],
    ['67108864', 64 << 20],
  ] as const) {
    const [mount] = container(`    shm_size: ${written}`).mounts;
    assert.deepEqual([mount?.target, mount?.tmpfsOptions?.sizeBytes], ['/dev/shm', size], written);
  }
});

test('new privileges are kept from programs, in each way that this is written', () => {
  for (const option of ['no-new-privileges', 'no-new-privileges:true', 'no-new-privileges=true']) {
    const { privileges } = container(`    security_opt: [${option}]`);
    assert.equal(privileges?.noNewPrivileges, true, option);
  }
  const { notes } = read(
    service('security_opt: ["systempaths=unconfined", "no-new-privileges:false"]'),
  );
  assert.match(
    notes[0]?.text ?? '',
    /"security_opt" is ignored; set it in the Docker Engine's configuration/,
  );
});

test("paths resolve from the file's directory or the home directory, and variables come from env_file and defaults", () => {
  const { mounts } = container('    volumes: ["~/data:/data", "$HOME/d:/d", "./web:/web"]');
  assert.deepEqual(
    mounts.map(({ source }) => source),
    ['/home/me/data', '/home/me/d', '/srv/shop/web'],
  );
  const { env, hostname } = container('    env_file: a.env\n    hostname: ${HOST:-localhost}');
  assert.deepEqual([env, hostname], [['A=1', 'B=two words', 'D=x'], 'localhost']);
});

const service = (rest: string): string => `services:\n  a:\n    image: a\n    ${rest}\n`;

const SLIPS = [
  service('environment: { PW: !hunter2 }'),
  service('environment: { PW: &abc }'),
  service('environment:\n      N: {{.Node.Hostname}}'),
  service('environment: { A: "${server.port}", B: "${NO:?which}" }'),
  service('volumes: [data/web:/data]'),
  service('env_file: bad.env'),
  service('ports:\n      - 8080: 80'),
  service('labels:\n      - traefik.enable: true'),
  service('command: [sh, -c, *nope]'),
  service('<<: *nope'),
  'services:\n  a:\n    image:nginx\n',
  'services:\n  a:\n    ports: ["80:80:80:80"]\n    secrets: [none]\n',
  service('hostnam: a'),
  service('colour: a'),
  service('replicas: 2'),
  service('stop_grace_period: 90'),
  service('tty: maybe'),
  service('deploy: { replica: 2, resources: { limits: { memmory: 1m } } }'),
  service('deploy: { mode: everywhere }'),
  service('depends_on: { b: { condition: service_healthy } }'),
  service('healthcheck: { test: [curl, localhost] }'),
  `${service('tty: true')}workers: 2\n`,
  'web:\n  image: nginx\n',
];

test('slips are refused with what to write instead, where they stand', (t) => {
  const answers = SLIPS.map((text) => `${text}\n${problemsOf(text)}\n`);
  t.assert.fileSnapshot(answers.join('\n====\n\n'), 'src/shared/stack/testing/compose-slips.txt', {
    serializers: [String],
  });
});

test('however a file was saved, it says the same; another encoding is refused', () => {
  const text = service('hostname: "Jürgen"\n    command: |\n      one\n        two');
  const desired = read(text);
  for (const bytes of [Buffer.from(`\ufeff${text}`), Buffer.from(text.replaceAll('\n', '\r\n'))]) {
    const source = { path: `${FOLDER}/1.yaml`, bytes };
    assert.deepEqual(readComposeFiles([source], around, { name: 'shop', profiles: [] }), desired);
  }
  assert.match(problemsOf(Buffer.from(text, 'latin1')), /^4:17: .*save the file as UTF-8/);
  assert.match(problemsOf(Buffer.from(text, 'utf16le')), /^1:2: .*save the file as UTF-8/);
});
