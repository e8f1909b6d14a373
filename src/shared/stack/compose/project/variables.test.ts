/** Where the variables of a Compose project come from, and which of them wins. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { containerOf } from '../../../spec/edit.ts';
import type { DesiredCluster } from '../../cluster-file.ts';
import { problemLines } from '../../problems.ts';
import { FOLDER, one, readCompose, withFiles } from '../../testing/compose.ts';
import { read as readClusterFile } from '../../testing/file-context.ts';
import { type Printed, wholeFile } from '../whole-file.ts';

type Texts = Readonly<Record<string, string>>;

const service = (keys: string): string => `services: { a: { image: a, ${keys} } }`;
const read = (text: string, files: Texts, shell: Texts = {}): DesiredCluster =>
  readCompose([text], withFiles(files, shell));
const environment = (keys: string, files: Texts, shell: Texts = {}): readonly string[] =>
  containerOf(one(read(service(keys), files, shell))).env;
const printed = (text: string, files: Texts = {}): Printed =>
  wholeFile([{ path: `${FOLDER}/1.yaml`, bytes: Buffer.from(text) }], withFiles(files), {
    profiles: [],
  });

test('inside a file of variables the shell wins over earlier lines', () => {
  const text = 'TAG=latest\nIMAGE=web:${TAG}\n';
  const shell = { TAG: '1.4.2' };
  assert.deepEqual(environment('environment: [IMAGE]', { '.env': text }, shell), [
    'IMAGE=web:1.4.2',
  ]);
  assert.deepEqual(environment('env_file: a.env', { 'a.env': text }, shell), [
    'IMAGE=web:1.4.2',
    'TAG=latest',
  ]);
  const files = { 'db/c.yaml': 'services: { a: { image: $IMAGE } }', 'db/.env': text };
  assert.equal(containerOf(one(read('include: [db/c.yaml]', files, shell))).image, 'web:1.4.2');
});

test('an env_file sees earlier files and the environment, and an unset variable is reported', () => {
  const files = { 'a.env': 'H=db\nP=1\n', 'b.env': '\nURL=$H:$P/$NO\n' };
  const stack = read(service('env_file: [a.env, b.env], environment: { P: 2 }'), files);
  assert.deepEqual(containerOf(one(stack)).env, ['H=db', 'P=2', 'URL=db:2/']);
  assert.match(
    problemLines(stack.notes).join('\n'),
    /^\S*b\.env:2:1: the variable NO is not set[^\n]*$/,
  );
});

test('a name without a value that is not set removes the value of an env_file', () => {
  assert.deepEqual(environment('env_file: a.env, environment: [A]', { 'a.env': 'A=1\nB=2' }), [
    'B=2',
  ]);
});

test("an included file's variables reach its environment, env_file and secrets, and no other service", () => {
  const stack = read('include: [db/c.yaml]\nservices: { web: { image: a, environment: [OWN] } }', {
    'db/c.yaml': `${service('environment: [OWN], env_file: a.env, secrets: [s]')}\nsecrets: { s: { environment: OWN } }`,
    'db/.env': 'OWN=1\nOTHER=2',
    'db/a.env': 'A=$OTHER',
  });
  assert.deepEqual(
    stack.services.map((spec) => containerOf(spec).env),
    [['A=2', 'OWN=1'], []],
  );
  assert.equal(Buffer.from(stack.secrets[0]?.data ?? []).toString(), '1');
});

test("COMPOSE_PROJECT_NAME is the stack's name, unless it is set", () => {
  const keys = 'environment: [A=$COMPOSE_PROJECT_NAME]';
  assert.deepEqual(environment(keys, {}), ['A=shop']);
  assert.deepEqual(environment(keys, { '.env': 'COMPOSE_PROJECT_NAME=own' }), ['A=own']);
  assert.match(printed(`name: \${NO:-wiki}\n${service(keys)}`).text, / A: wiki\n/);
});

test('names of JavaScript properties are ordinary variables', () => {
  assert.deepEqual(environment('environment: ["A=${constructor:-x}", toString]', {}), ['A=x']);
});

test('files of variables mean the same however an editor has saved them', () => {
  const clean = 'A=1\nB="two\nlines"\nC=3\nSET\n';
  for (const bytes of [
    Buffer.from(`\ufeff${clean}`),
    Buffer.from(clean.replaceAll('\n', '\r\n')),
    Buffer.from(clean.trimEnd()),
    Buffer.from(clean.replace('C=3', '\tC\t=\t3\t')),
  ]) {
    const around = { environment: { SET: 'x' }, readFile: () => bytes };
    const { env, user } = containerOf(
      one(readCompose([service('env_file: a.env, user: $A$C')], around)),
    );
    assert.deepEqual([env, user], [['A=1', 'B=two\nlines', 'C=3', 'SET=x'], '13']);
  }
  const around = { environment: {}, readFile: () => Buffer.from(clean, 'utf16le') };
  assert.throws(() => readCompose([service('env_file: a.env')], around), /\.env:1:2: .*as UTF-8/);
});

test('a variable that is required or malformed is an error under every key', () => {
  for (const keys of [
    'environment: { PW: "${PW:?set it}" }',
    'tmpfs: "${PW:?}"',
    'container_name: "${PW:?}"',
    'extra_hosts: { db: "${PW:?}" }',
    'profiles: ["${PW:?}"]',
    'extends: "${PW:?}"',
  ]) {
    assert.throws(() => printed(service(keys)), /1\.yaml:1:\d+: .*PW/, keys);
    assert.throws(() => read(service(keys), {}), /1\.yaml:1:\d+: .*PW/, keys);
  }
  const unclosed = /1\.yaml:1:\d+: .*"\$\{" has no closing brace/;
  assert.throws(() => printed(service('user: "${PW"')), unclosed);
  assert.throws(() => read(service('user: "${PW"'), {}), unclosed);
  assert.throws(() => printed('include: ["${PW:?}"]'), /the variable PW is required/);
});

test('stack config reads env_file into the environment, and returns what a deploy would report', () => {
  const { text, warnings } = printed(
    service('env_file: a.env, user: $NO, prots: [], command: null'),
    {
      'a.env': 'A=" \\n"',
    },
  );
  assert.match(text, /environment:\n +A: " \\n"\n/);
  assert.doesNotMatch(text, /env_file|command/);
  assert.match(
    problemLines(warnings).join('\n'),
    /the variable NO is not set.*\n.*unknown key "prots"/,
  );
});

const withSecret = (source: string): string =>
  `${service('secrets: [key]')}\nsecrets: { key: { ${source} } }`;

test('stack config fails on an error in the file, but not on a warning or a missing secret', () => {
  for (const [text, isInvalid] of [
    [service('prots: []'), true],
    [service('restart: sometimes'), true],
    [service('user: $NO, cpu_count: 2'), false],
    [withSecret('file: missing'), false],
    [withSecret('environment: NO'), false],
    [withSecret('flie: missing'), true],
  ] as const) {
    const result = printed(text);
    assert.equal(result.isInvalid, isInvalid, problemLines(result.warnings).join());
  }
});

test('an env_file of a cluster file keeps its own rules', () => {
  const [spec] = readClusterFile(
    'services: { a: { image: a, env_file: vars.env, environment: [A] } }',
  ).services;
  assert.ok(spec && containerOf(spec).env.includes('A=1'));
});
