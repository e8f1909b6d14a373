import assert from 'node:assert/strict';
import { test } from 'node:test';
import { portOptionsOf } from '../../model/networks/port-options.ts';
import { containerOf } from '../../spec/edit.ts';
import { noteLines, problemLines } from '../problems.ts';
import { one, readCompose, withFiles } from '../testing/compose.ts';

const TWO = 'services: { a: { image: a, user: u } }\n---\nservices: { a: { image: b } }\n---\n';
const read = (text: string) => readCompose([text], withFiles({ 'two.yaml': TWO }));
const service = (keys: string) => read(`services: { a: { image: a, ${keys} } }`);

test('[MNG70] a misspelled field is passed on with a note that does not show the value', () => {
  const { notes } = service('environment: { A: "hunter2{{.Task.Slott}}", B: "{{ year }}" }');
  assert.deepEqual(
    notes.map(({ text }) => text),
    [
      'a template with .Task.Slott is not valid, and is passed on as written; see docs/deploy/secrets.md',
    ],
  );
});

test('[MNG71] documents merge, also in an included or extended file', () => {
  const extending = 'services: { a: { extends: { file: two.yaml, service: a } } }';
  for (const text of [TWO, 'include: [two.yaml]', extending]) {
    const { image, user } = containerOf(one(read(text)));
    assert.deepEqual([image, user], ['b:latest', 'u'], text);
  }
  assert.throws(() => read(`${TWO}services: [`), /1\.yaml:5:/);
  assert.throws(() => read('---\n---\n'), /"services" is empty/);
});

test('[MNG71] the last mount at a target counts', () => {
  const { mounts } = containerOf(one(service('volumes: ["/a:/x", "/b:/y", "/c:/x/:ro"]')));
  assert.deepEqual(
    mounts.map(({ source }) => source),
    ['/c', '/b'],
  );
});

test('[MNG72] a port may leave out its address or its number', () => {
  const ports = `[":80:80", "::81", "127.0.0.1::82-83/udp", "[::1]:0:84", { target: 85, host_ip: 127.0.0.1 }]`;
  const { endpoint, annotations } = one(service(`ports: ${ports}`));
  const found = (endpoint?.ports ?? [])
    .toSorted((a, b) => a.targetPort - b.targetPort)
    .map((port) => [
      portOptionsOf(annotations.labels, port).address,
      port.publishedPort >= 61_000 ? 'chosen' : port.publishedPort,
      port.targetPort,
    ]);
  assert.deepEqual(found, [
    ['', 80, 80],
    ['', 0, 81],
    ['127.0.0.1', 'chosen', 82],
    ['127.0.0.1', 'chosen', 83],
    ['::1', 'chosen', 84],
    ['127.0.0.1', 'chosen', 85],
  ]);
  assert.deepEqual(one(service(`ports: ${ports}`)).endpoint, endpoint);
  assert.throws(() => service('ports: ["127.0.0.1::1-60000"]'), /no published port/);
});

test('a bridge network and a logging option without a value cause no warning', () => {
  const desired = read(`
services: { a: { image: a, logging: { driver: local, options: { tag: } } } }
networks: { default: { driver: bridge, driver_opts: { com.docker.network.enable_ipv6: "false" } } }`);
  assert.deepEqual(problemLines(desired.notes), []);
  assert.equal(desired.networks[0]?.driverConfig?.name, 'overlay');
  assert.deepEqual(one(desired).task.logDriver?.options, { tag: '' });
});

test('a warning that applies to several lines is printed once', () => {
  const { notes } = read('services:\n  a: { image: a, uts: host }\n  b: { image: a, uts: host }');
  assert.deepEqual(noteLines(notes), [
    '/srv/shop/1.yaml:2:18: "uts" is ignored; use hostname (and 1 more like it)',
  ]);
});

test('an unknown option of a mount is ignored, as by Compose, but with a warning', () => {
  const desired = service('volumes: ["/a:/x:roz"]');
  assert.equal(containerOf(one(desired)).mounts[0]?.readonly, false);
  assert.match(problemLines(desired.notes).join(), /":roz" is ignored; did you mean ro, rw or z/);
});
