import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readClusterFile } from '../../cluster-file.ts';
import { readStack } from '../../in-memory.ts';
import { withFiles } from '../../testing/compose.ts';

const read = (text: string, other = '') =>
  readStack({ name: 's', files: { 'compose.yaml': text, 'other.yaml': other } });

const withKeys = (keys: string, top = ''): string =>
  `services: { a: { image: a, ${keys} } }\n${top}`;

/** Each has a key of Compose's at `@`. */
const PLACES = [
  withKeys('', '@'),
  withKeys('@'),
  withKeys('', 'volumes: { labels: { @ } }'),
  withKeys('deploy: { @ }'),
  withKeys('deploy: { placement: { preferences: [{ spread: node.id, @ }] } }'),
  withKeys('healthcheck: { @ }'),
  withKeys('build: { @ }'),
  withKeys('ports: [{ target: 80, @ }]'),
  withKeys('networks: { default: { @ } }'),
  withKeys('profiles: [inactive], deploy: { @ }'),
  withKeys('deploy: *shared', '').replace(/^/, 'x-shared: &shared { @ }\n'),
  withKeys('', 'x-skein: { @ }'),
  withKeys('', 'networks: { n: { @ } }'),
  withKeys('', 'secrets: { s: { content: a, @ } }'),
];

test('[MNG291] a key that begins with x-skein is refused, unless it is that key in a place that has it', () => {
  for (const [at, place] of PLACES.entries()) {
    for (const key of ['x-skein.mode', 'x-Skein', 'X-SKEIN', 'x-skein-routes', 'x-skein']) {
      const text = place.replace('@', `${key}: {}`);
      const refusal = new RegExp(`unknown key "${key}";.* write "x-skein: \\{ `);
      if (key === 'x-skein' && at < 3) read(text);
      else assert.throws(() => read(text), refusal, text);
    }
  }
  assert.throws(() => read(withKeys('x-skein: [routes]')), /"x-skein": expected keys/);
});

test('[MNG291] the error shows the nested form, or says to rename the key', () => {
  assert.throws(
    () => read(withKeys('x-skein.metrics.port: 80')),
    /write "x-skein: \{ metrics: \{ port: \.\.\. \} \}"$/m,
  );
  assert.throws(() => read(withKeys('deploy: { x-skein: {} }')), /or directly in a service/);
  assert.throws(() => read(withKeys('', 'x-skein-defaults: &a {}')), /Rename a key of your own/);
});

test('[MNG291] included files, extended files and cluster files are checked too', () => {
  const other = withKeys('', 'x-skein.backup: {}');
  const refusal = /other\.yaml:2:1: unknown key "x-skein\.backup"/;
  assert.throws(() => read('include: [other.yaml]', other), refusal);
  assert.throws(() => read(withKeys('extends: { file: other.yaml, service: a }'), other), refusal);
  for (const text of [other, withKeys('x-skein: {}')])
    assert.throws(
      () => readClusterFile(Buffer.from(text), 'cluster.yaml', withFiles({})),
      /unknown key "x-skein.*only a Compose file/,
    );
});

test("[MNG291] names and data that begin with x-skein are the file's own", () => {
  const own = '{ x-skein.a: b }';
  const { services } = read(`
x-notes: ${own}
services:
  x-skein-a:
    image: a
    environment: ${own}
    labels: ${own}
    deploy: { labels: ${own} }
    logging: { options: ${own} }
    networks: { x-skein-n: }
  b: { image: a, depends_on: { x-skein-a: { condition: service_started } } }
networks: { x-skein-n: { driver_opts: ${own} } }
volumes: { x-skein-v: }
`);
  assert.equal(services.length, 2);
});

test("[MNG292] an included file's backup, copies or context is refused, unless the including file has that key", () => {
  const other = withKeys('', 'x-skein: { copies: 1, context: own }');
  assert.throws(() => read('include: [other.yaml]', other), /has "copies" under x-skein/);
  const including = (keys: string) => read(`include: [other.yaml]\nx-skein: { ${keys} }`, other);
  assert.throws(() => including('copies: 1'), /has "context" under x-skein/);
  assert.ok(including('copies: 1, context: own').stackPolicy);
});

test("[MNG185] Compose's keys that Skein lacks are refused by name, with what to use instead", () => {
  assert.throws(() => read(withKeys('pre_start: [{ command: a }]')), /"pre_start".*depends_on/);
  assert.throws(() => read(withKeys('umask: 0')), /cannot apply "umask".*entrypoint/);
  const mount = withKeys('volumes: [{ type: image, source: a, target: /a }]');
  assert.throws(() => read(mount), /cannot mount an image.*COPY --from/);
  const jobs = withKeys('', 'jobs: { nightly: { image: a } }');
  assert.throws(() => read(jobs), /cannot apply "jobs".*schedule/);
  assert.throws(() => read('include: [other.yaml]', jobs), /cannot apply "jobs"/);
});
