import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../test/support/fast-check.ts';
import { ConfigError } from './problems.ts';
import { problemsOf, read } from './testing/file-context.ts';

test('bad files: every problem at once, each with its place and what to write', (t) => {
  const bad = {
    'an emptied file': '',
    'only comments': '# services:\n#   web: { image: a }\n',
    'emptied services': 'workers: 2\nservices:\n  # web: { image: a }\n',
    syntax: 'services:\n  web: [\n',
    'a list on top': '- a\n',
    'unknown keys':
      'nmae: x\nservices:\n  web:\n    image: a\n    replica: 3\n    ports: ["80"]\n    restart: { delai: 1s }\n',
    'wrong kinds':
      'name: 5\nworkers: many\nservices:\n  web: { image: [a], ports: 80, command: { a: 1 } }\n  db:\n  cache: {}\n',
    'bad values': [
      'name: Up Case',
      'workers: { count: 2, executor: podman }',
      'services:',
      '  web:',
      '    image: "no such//image"',
      '    mode: everywhere',
      '    ports: ["80:80:80:80", "1:2-3"]',
      '    resources: { limits: { memory: 64q, cpus: -1 } }',
      '    stop_grace_period: 10',
      '    restart: sometimes',
      '    constraints: ["node.role ~ worker"]',
      '    environment: { A: 1 }',
      '    secrets: [{ source: key, mode: 0400 }]',
      '',
    ].join('\n'),
    'things that are not there': [
      'secrets: { key: { file: gone.txt }, token: { environment: NOPE }, both: { file: a, content: b } }',
      'networks: { front: }',
      'services:',
      '  web:',
      '    image: a',
      '    networks: [fornt]',
      '    secrets: [unheard]',
      '    env_file: gone.env',
      '',
    ].join('\n'),
    'what the manager would refuse':
      'services:\n  web:\n    image: a\n    mode: replicated-job\n    update: { parallelism: 1 }\n    ports: ["80:80", "80:81"]\n    environment: { A: "{{.Nope}}" }\nnetworks: { front: { subnet: 10.0.0.0/99 } }\n',
    'replicas of a global service': 'services: { web: { image: a, mode: global, replicas: 2 } }\n',
    'variables and folders': [
      'services:',
      '  web:',
      '    image: a:${NO}',
      '    environment: { A: "${a.b}", B: "${NO:?say which}" }',
      '    env_file: [vars.env, bad.env]',
      '    volumes: ["data/web:/data", "$HOME/d:/d", "~you/d:/e"]',
      '',
    ].join('\n'),
    'emptied workers': 'workers:\n  # count: 2\nservices: {}\n',
    'the same worker twice': 'workers: [{ name: a }, { name: a }]\nservices: {}\n',
  };
  const answers = Object.entries(bad).map(([why, text]) => `# ${why}\n${problemsOf(text)}\n`);
  t.assert.fileSnapshot(answers.join('\n'), 'src/shared/stack/testing/bad-files.txt', {
    serializers: [String],
  });
});

/** Below a service, as people type them. */
const SLIPS = [
  '    ports: ["80:80:80:80"]\n    secrets: [none]\n    imag: a',
  '    image:nginx',
  '    image:nginx\n    replicas: 2',
  '    replicas: 2\n    image:nginx',
  '    { image:nginx, replicas: 2 }',
  '    image: a\n    environment: A:1',
  '    image: a\n    environment:\n      N: {{.Node.Hostname}}',
  '    image: a\n    environment:\n      N: {{.Node.Hostname}}-x # note',
  '    image: a\n    environment:\n      PW: #hunter2',
  '    image: a\n    environment:\n      PW: |abc',
  '    image: a\n    environment:\n      PW: a: b',
  '    image: a\n    environment:\n      PW: "a" b',
  '    image: a\n    environment: [${A}, b]',
  '    image: a\n    environment:\n      - A:1\n      - B: 2',
  '    image: a\n    environment:\n      A: 1\n       B: 2',
  '    image: a\n    environment:\n      A: 1\n      A: 2',
  '    image: a\n    labels:\n      - traefik.enable: true\n      - a: b',
  '    image: a\n    ports:\n      - 8080: 80\n      - target: 80\n      - 53: 53/udp',
  '    image: a\n    volumes:\n      - data: /data',
  '    image: a\n    extra_hosts:\n      - db: 10.0.0.5',
  '    image: a\n    command:\n      - echo Status: ok',
  '    image: a\n\ttty: true',
  '    image:\u00a0a\n    tty: true',
  '    image: a\n```',
  '    image: a\n\n    command: [sh, -c, *nope]',
  '    image: a\n---\nservices: {}',
  '    image: a\n    container_name: b\n    update: { speed: 1 }\n    hostnam: c',
];

test('slips: the message tells what to write instead', (t) => {
  const answers = SLIPS.map((slip) => {
    const file = `services:\n  web:\n${slip}\n`;
    return `${file}\n${problemsOf(file)}\n`;
  });
  t.assert.fileSnapshot(answers.join('\n====\n\n'), 'src/shared/stack/testing/slips.txt', {
    serializers: [String],
  });
});

test('a text made to keep the reader busy is refused with a few words', () => {
  const lines = 'a: b: c\n'.repeat(2000);
  for (const text of [
    `a: ${'['.repeat(20_000)}`,
    `a: x${' '.repeat(200_000)}y: z\n b`,
    `services: {}\nname: "${'${A:-'.repeat(2000)}${'}'.repeat(2000)}"`,
    `name:\u00a0x\n${lines}`,
    `a: 1\n`.repeat(2000),
  ]) {
    assert.ok(problemsOf(text).length < 10_000);
  }
});

test('no text breaks the reader', async () => {
  const line = fc.constantFrom(
    'services:',
    '  web:',
    '    image: a',
    '    ports: [1, "a:b"]',
    'workers: 3',
    '  - x',
    '{',
    ']',
    'a: &a [*a]',
    '"',
    '    secrets: [{}]',
    'networks: { n: 1 }',
    '    command: [1]',
  );
  await fc.assert(
    fc.property(fc.array(fc.oneof(line, fc.string()), { maxLength: 8 }), (lines) => {
      try {
        read(lines.join('\n'));
      } catch (error) {
        assert.ok(error instanceof ConfigError, String(error));
        assert.ok(error.problems.every(({ line: at, column }) => at >= 1 && column >= 1));
      }
    }),
    { numRuns: 500 },
  );
});
