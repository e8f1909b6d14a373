/** The JSON Schemas in schemas/ are current, and agree with the readers and the manual. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { Ajv } from 'ajv';
import { parse } from 'yaml';
import { RUNS_LONG } from './support/long.ts';
import { CLUSTER_FILE } from '../src/main/cli/cluster-file/file.ts';
import { OWN_KEYS, TOP_OWN_KEYS } from '../src/shared/stack/compose/keys.ts';
import { fileKind, type FileKind } from '../src/shared/stack/compose/kind.ts';
import { readStacks } from '../src/shared/stack/compose/project/stacks-key.ts';
import { ConfigError } from '../src/shared/stack/problems.ts';
import { CLUSTER } from '../src/shared/stack/schema.ts';
import type { JsonSchema } from '../src/shared/stack/source/json-schema.ts';
import type { Shape } from '../src/shared/stack/source/shapes.ts';
import type { Problem } from '../src/shared/stack/source/tree.ts';
import { treeOf } from '../src/shared/stack/source/yaml.ts';
import { readCompose, withFiles } from '../src/shared/stack/testing/compose.ts';
import { CLUSTER_SCHEMA, COMPOSE_SCHEMA, SCHEMA_FILES } from '../tools/schemas/files.ts';

const ROOT = join(import.meta.dirname, '..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

const ajv = new Ajv({ strictTypes: false, allErrors: true, code: { optimize: false } });

/** Empty if the value is valid. */
const errorsOf = (schema: JsonSchema, value: unknown): string =>
  ajv.validate(schema, value) ? '' : ajv.errorsText();

const SCHEMAS = { cluster: CLUSTER_SCHEMA, compose: COMPOSE_SCHEMA };
const parsed = (yaml: string): object => parse(yaml, { merge: true, logLevel: 'error' });

/** A place that a schema describes, and how to make a file with a value in that place. */
type Place = { readonly schema: JsonSchema; readonly fileWith: (value: unknown) => unknown };

/** A value of the right kind for a required key: a secret's reference, a suggested word or a text. */
const sampleOf = ({ properties, anyOf }: JsonSchema = {}): unknown =>
  properties ? { file: 'a' } : (anyOf?.[0]?.enum?.[0] ?? '1');

function* placesIn(
  schema: JsonSchema,
  fileWith: Place['fileWith'] = (value) => value,
): Generator<Place> {
  yield { schema, fileWith };
  const { anyOf = [], items, properties = {}, additionalProperties, required = [] } = schema;
  for (const form of anyOf) yield* placesIn(form, fileWith);
  if (items) yield* placesIn(items, (value) => fileWith([value]));
  if (additionalProperties) yield* placesIn(additionalProperties, (web) => fileWith({ web }));
  const others = Object.fromEntries(required.map((key) => [key, sampleOf(properties[key])]));
  for (const [key, part] of Object.entries(properties))
    yield* placesIn(part, (value) => fileWith({ ...others, [key]: value }));
}

const VALUES = [null, 'a', 1, false, 'False', [], {}, { qqqqqq: 1 }];

/** Files with a value of each kind, and with each suggested value, in each place. */
function filesFor(root: JsonSchema): ReadonlySet<string> {
  const files = placesIn(root).flatMap(({ schema, fileWith }) =>
    [...VALUES, ...(schema.enum ?? [])].map(fileWith),
  );
  return new Set(files.map((file) => JSON.stringify(file)));
}

function shapeErrors(shape: Shape<unknown>, yaml: string): string {
  const { tree } = treeOf(yaml, 'cluster.yaml');
  const problems: Problem[] = [];
  shape.read(tree, { name: '', place: tree.place, problems });
  return problems.map(({ text }) => text).join('\n');
}

const BASE = `
services: { web: { image: nginx, expose: [80], volumes: ["web:/data"] } }
volumes: { web: {} }
`;

function configErrors(reader: () => unknown): string {
  try {
    reader();
    return '';
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    return error.message;
  }
}

function composeErrors(yaml: string): string {
  if (!yaml.includes('"stacks"'))
    return configErrors(() => readCompose([BASE, yaml], withFiles({})));
  // That key belongs in the first file, and is read before the rest.
  const around = { ...withFiles({}), listed: { foreignEnvFiles: [] } };
  return (
    configErrors(() => readStacks({ path: 'compose.yaml', bytes: Buffer.from(yaml) })) +
    configErrors(() => readCompose([yaml, BASE], around))
  );
}

test('the schema files are current, and valid draft-07', () => {
  for (const [path, schema] of Object.entries(SCHEMA_FILES)) {
    assert.deepEqual(
      JSON.parse(read(path)),
      schema,
      `${path} is out of date: run "npm run schemas"`,
    );
    assert.equal(ajv.validateSchema(schema), true);
  }
});

test('the schema of a local cluster accepts the same kinds of values as its shape', () => {
  const files = filesFor(CLUSTER.schema);
  assert.ok(files.size > 1000);
  for (const yaml of files) {
    const [ofSchema, ofShape] = [
      errorsOf(CLUSTER.schema, JSON.parse(yaml)),
      shapeErrors(CLUSTER, yaml),
    ];
    assert.equal(ofSchema === '', ofShape === '', `${yaml}${ofSchema}${ofShape}`);
  }
});

test('the schema of real servers refuses no value that its shape accepts', () => {
  let refused = 0;
  for (const [key, shape] of Object.entries(CLUSTER_FILE.parts)) {
    for (const yaml of filesFor(shape.schema)) {
      const errors = shapeErrors(shape, yaml);
      const isValid =
        errorsOf(CLUSTER_SCHEMA, { name: 'prod', servers: {}, [key]: JSON.parse(yaml) }) === '';
      if (isValid) assert.doesNotMatch(errors, /unknown key|, not a (?:list|mapping)/, yaml);
      else {
        refused++;
        assert.match(errors, /unknown key|is missing|expected /, `${key}: ${yaml}: ${errors}`);
      }
    }
  }
  assert.ok(refused > 300);
});

test('each mapping in x-skein has the keys that the Compose reader has', () => {
  const mappings = [...placesIn(COMPOSE_SCHEMA)].filter(
    ({ schema }) => schema.additionalProperties === false,
  );
  assert.ok(mappings.length > 15);
  for (const { schema, fileWith } of mappings) {
    const keys = Object.keys(schema.properties ?? {});
    const all = fileWith(Object.fromEntries(keys.map((key) => [key, 1])));
    assert.doesNotMatch(composeErrors(JSON.stringify(all)), /unknown key/);
    const wrong = fileWith({ qqqqqq: 1 });
    assert.notEqual(errorsOf(COMPOSE_SCHEMA, wrong), '');
    const errors = composeErrors(JSON.stringify(wrong));
    assert.match(errors, /unknown key "qqqqqq"/);
    const listed = /valid keys: (.*)/.exec(errors)?.[1]?.split(', ');
    // Directly under the `x-skein` of a stack or a service, the error refers to the manual instead.
    const known = listed ?? (keys.includes('context') ? TOP_OWN_KEYS : OWN_KEYS);
    assert.deepEqual(new Set(keys), new Set(known), errors);
  }
});

test('the reader suggests the nearest key of the top-level x-skein', () => {
  for (const key of TOP_OWN_KEYS)
    assert.match(composeErrors(`x-skein: { ${key}e: 1 }`), new RegExp(`did you mean "${key}"`));
});

test('the Compose schema refuses no value in x-skein that the reader accepts', () => {
  const refused = [...filesFor(COMPOSE_SCHEMA)].filter(
    (yaml) => yaml.includes('"x-skein":{') && errorsOf(COMPOSE_SCHEMA, JSON.parse(yaml)) !== '',
  );
  assert.ok(refused.length > 300);
  assert.deepEqual(
    refused.filter((yaml, at) => (RUNS_LONG || at % 3 === 0) && composeErrors(yaml) === ''),
    [],
  );
});

/** The manual also shows parts of a service, of its `x-skein` and of a volume's. */
function filesAround(part: object): readonly object[] {
  const [first = ''] = Object.keys(part);
  if (OWN_KEYS.includes(first)) return [{ services: { web: { 'x-skein': part } } }];
  if (first === 'backup') return [{ volumes: { data: { 'x-skein': part } } }];
  return 'services' in part || 'volumes' in part ? [part] : [part, { services: { web: part } }];
}

test('the YAML in the manual and in examples/ is valid', () => {
  const blocks = globSync(['*.md', '{docs,examples}/**/*.md'], { cwd: ROOT }).flatMap((path) =>
    [...read(path).matchAll(/^( *)```ya?ml\n([^]*?)^\1```/gm)].map(({ 2: yaml = '' }) => ({
      path,
      yaml,
    })),
  );
  const files = globSync('examples/**/*.{yaml,yml}', { cwd: ROOT }).map((path) => ({
    path,
    yaml: read(path),
  }));
  const kinds = new Set<FileKind>();
  for (const { path, yaml } of [...blocks, ...files]) {
    const value = parsed(yaml);
    const source = { path, bytes: Buffer.from(yaml) };
    const isOfServers = Object.keys(value).some(
      (key) => key !== 'name' && key in CLUSTER_FILE.parts,
    );
    const kind = isOfServers ? 'cluster' : (fileKind(source) ?? 'compose');
    kinds.add(kind);
    const whole = isOfServers ? { name: 'prod', servers: {}, ...value } : value;
    const errors = (kind === 'compose' ? filesAround(value) : [whole]).map((file) =>
      errorsOf(SCHEMAS[kind], file),
    );
    assert.ok(errors.includes(''), `${path}: ${errors[0]}\n${yaml}`);
  }
  assert.deepEqual(kinds, new Set(['cluster', 'compose']));
});

const ofService = (own: string): string => `services: { web: { x-skein: { ${own} } } }`;
const ofVolume = (own: string): string => `volumes: { data: { x-skein: { ${own} } } }`;
const ofServer = (keys: string): string => `name: prod\nservers: { "ssh://root@a": { ${keys} } }`;
const SERVERS = ofServer('role: manager');

/** A file with `%`, a valid text for that place and an invalid one. */
const CASES: readonly (readonly [FileKind, file: string, valid: string, invalid: string])[] = [
  ['compose', 'x-skein: { %: prod }', 'context', 'contxt'],
  ['compose', 'x-skein: { backup: % }', 'false', 'true'],
  ['compose', 'x-skein: { expendable: % }', '"${STAGING:-false}"', 'maybe'],
  ['compose', 'x-skein: { workers: % }', '2', 'null'],
  ['compose', 'services: { web: { %: { anything: 1 } } }', 'future_key', 'x-skein'],
  ['compose', ofService('routes: %'), '[a.example.com]', 'a.example.com'],
  ['compose', ofService('routes: [{ %: a }]'), 'host', 'path'],
  ['compose', ofService('routes: [{ host: a, headers: { A: % } }]'), 'true', '[1]'],
  ['compose', ofService('metrics: { port: % }'), '9090', 'http'],
  ['compose', ofService('metrics: { path: % }'), '$METRICS', 'metrics'],
  ['compose', ofVolume('mode: %'), 'follow', 'folow'],
  ['compose', ofVolume('mode: %'), '"${MODE}"', '1'],
  ['compose', ofVolume('backup: { keep: { %: 7 } }'), 'daily', 'dayly'],
  ['cluster', '%', 'workers: 1', ''],
  ['cluster', '%: 1', 'x-note', 'note'],
  ['cluster', 'name: %', '"shop-${USER}"', 'My Shop'],
  ['cluster', 'services: { web: { image: a, %: 2 } }', 'replicas', 'replica'],
  ['cluster', 'services: { web: { %: a } }', 'image', 'user'],
  ['cluster', ofServer('role: %'), 'manager', 'leader'],
  ['cluster', ofServer('%'), 'role: manager', 'labels: { zone: a }'],
  ['cluster', ofServer('role: manager, pool: %'), '{ size: 50G }', '50G'],
  ['cluster', `${SERVERS}\n%`, 'install_docker: true', 'workers: 1'],
  ['cluster', `${SERVERS}\nsettings: { %: 30d }`, 'log_keep', 'logs_keep'],
  [
    'cluster',
    `${SERVERS}\nalerts: { team: { type: slack, url: % } }`,
    '{ environment: URL }',
    'secret',
  ],
];

test('variables are valid, and misspelt keys and wrong kinds are not', () => {
  for (const [kind, file, valid, invalid] of CASES) {
    const errorsWith = (text: string): string =>
      errorsOf(SCHEMAS[kind], parsed(file.replace('%', text)));
    assert.equal(errorsWith(valid), '', `${file} with ${valid}`);
    assert.notEqual(errorsWith(invalid), '', `${file} with ${invalid}`);
  }
});
