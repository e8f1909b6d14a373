import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readStack } from '../../stack/in-memory.ts';
import { PlannedChange } from '../../wire/gen/consequences.ts';
import { ServiceData } from '../../wire/gen/mounts.ts';
import { Node, Service } from '../../wire/gen/objects.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { NamedVolume, NodeVolumeAbilities } from '../../wire/gen/volumes.ts';
import { consequences } from './compare.ts';
import { type Facts, specFacts } from './facts.ts';

const bound = { driver_opts: { type: 'none', o: 'bind', device: '/srv/new' } };

function specsOf(services: object) {
  const file = JSON.stringify({
    services,
    volumes: { u: {}, v: {}, bound, old: { external: true } },
  });
  return readStack({ name: 's', files: { 'compose.yaml': file } }).services;
}

function using(volumes: unknown[], node?: string, more = {}) {
  const placement = { constraints: node ? [`node.id==${node}`] : [] };
  return {
    image: 'a',
    volumes,
    deploy: { labels: { 'com.skein.data': 'shared' }, placement, ...more },
  };
}

const volumeOn = (name: string, nodeId: string, usedBy: string[]) =>
  NamedVolume.create({
    name,
    hostname: nodeId,
    nodeIds: [nodeId],
    mode: VolumeMode.FOLLOW,
    usedBy,
    record: { home: { nodeId }, users: usedBy.map((service) => ({ service })) },
  });

function check(before: object, after: object, more: Partial<Facts> = {}): string {
  const facts = {
    ...specFacts(specsOf(before).map((spec) => Service.create({ spec }))),
    nodes: () => ['n1', 'n2'].map((id) => Node.create({ id })),
    nodeIdsOf: () => ['n1'],
    movesVolumes: true,
    ...more,
  };
  const change = PlannedChange.create({ specs: specsOf(after) });
  return consequences(facts, change)
    .map(({ text }) => text)
    .join('\n');
}

const from = (old: unknown[], now: unknown[]) => check({ a: using(old) }, { a: using(now) });

const withDevice = (key: string) =>
  check({ other: using([]) }, { a: using(['bound:/d']) }, { keysOfVolume: () => [key] });

const volumes = () => [volumeOn('s_u', 'n1', ['s_a', 's_b']), volumeOn('s_v', 'n2', ['s_c'])];

const web = (more: object) => ({ a: using(['u:/d'], undefined, { replicas: 2, ...more }) });

test('[CHG1] another target, a subpath and a nested mount replace the data at a path', () => {
  assert.match(from(['u:/d'], ['u:/e']), /no longer has that data at \/d$/);
  const subpath = { type: 'volume', source: 'u', target: '/d', volume: { subpath: 't' } };
  assert.match(from(['u:/d'], [subpath]), /gets t in volume s_u at \/d\./);
  assert.match(from(['u:/d'], ['u:/d', 'v:/d/s']), /s_v at \/d\/s\. Its data stays in volume s_u/);
  assert.equal(from(['u:/d', 'v:/d/s'], ['u:/d', 'v:/d/s']), '');
  assert.equal(from(['/srv/app/db:/app/db'], ['/srv/app:/app']), '');
});

test('[CHG1] a new service is warned of a volume that a node has with another device', () => {
  assert.match(withDevice('/srv/old'), /options of volume s_bound do not apply/);
  assert.equal(withDevice('/srv/new'), '');
});

test('[CHG1] a move is announced only if the constraints of all users allow it', () => {
  for (const after of [{ b: using(['u:/d'], 'n2') }, { d: using(['u:/d:ro', 'v:/e:ro']) }]) {
    const withFirstOn = (node?: string) =>
      check({ a: using(['u:/d'], node), b: using(['u:/d']), c: using(['v:/d'], 'n2') }, after, {
        volumes,
      });
    assert.match(withFirstOn(), /Skein moves/);
    assert.match(withFirstOn('n1'), /no node meets the constraints of s_a and s_[bc]\./);
  }
});

const directoryOn = (name: string, hostname: string) =>
  ServiceData.create({
    service: `s_${name}`,
    directories: [{ path: `/srv/app/${name}`, hostname }],
  });

test('[CHG1] a mount around directories on two nodes warns', () => {
  const before = { a: using(['/srv/app/a:/d']), b: using(['/srv/app/b:/d']) };
  const withSecondOn = (node: string) =>
    check(
      before,
      { c: using(['/srv/app:/d:ro']) },
      { binds: () => [directoryOn('a', 'n1'), directoryOn('b', node)] },
    );
  assert.match(withSecondOn('n2'), /sees only part .* "skein volume adopt \/srv\/app\/b@n2 n1"/);
  assert.equal(withSecondOn('n1'), '');
});

test('[CHG2] joining replicas warns of the data on other nodes, and a further replica does not warn', () => {
  const apart = web({ placement: { max_replicas_per_node: 1 } });
  assert.match(check(apart, web({}), { nodeIdsOf: () => ['n1', 'n2'] }), /is not merged/);
  assert.equal(check(web({}), web({ replicas: 3 })), '');
});

test('[CHG1] an external volume that no node has warns once', () => {
  const facts = {
    nodes: () => [],
    abilities: () => [NodeVolumeAbilities.create()],
    keysOfVolume: () => [],
  };
  const [none, both] = [{ a: using([]) }, { a: using(['old:/d', 'u:/e']) }];
  assert.match(check(none, both, facts), /^no node has the external volume old,.*$/);
  assert.equal(check(both, both, facts), '');
  assert.equal(check(none, both, { ...facts, keysOfVolume: (name) => [name] }), '');
});

test("[CHG19] only a deploy with Compose's defaults refuses a missing external volume", () => {
  const facts = {
    ...specFacts([]),
    abilities: () => [NodeVolumeAbilities.create()],
    keysOfVolume: () => [],
  };
  for (const [defaults, change, expected] of [
    ['compose', { deploy: {} }, 'refusal'],
    ['compose', { deploy: { rollback: true } }, 'warning'],
    ['compose', {}, 'warning'],
    ['swarm', { deploy: {} }, 'warning'],
  ] as const) {
    const labels = { 'com.skein.defaults': defaults };
    const specs = specsOf({ a: using(['old:/d'], undefined, { labels }) });
    const found = consequences(facts, PlannedChange.create({ specs, ...change }));
    assert.deepEqual(
      found.map(({ severity }) => severity),
      [expected],
    );
  }
});

test("[CHG34] a restart or a removal says that it ends a job's run", () => {
  const specs = specsOf({
    job: { image: 'a', 'x-skein': { schedule: '@daily' } },
    web: { image: 'a' },
  });
  const services = specs.map((spec) => Service.create({ id: spec.annotations.name, spec }));
  for (const verb of ['restart', 'remove']) {
    const change = PlannedChange.create({
      actions: services.map(({ id }) => ({ service: id, verb })),
    });
    const found = consequences({ ...specFacts(services), nodeIdsOf: () => ['n1'] }, change);
    assert.deepEqual(
      found.map(({ code, service, dangerous }) => [code, service, dangerous]),
      [['run-ended', 's_job', false]],
    );
    assert.deepEqual(consequences(specFacts(services), change), []);
  }
});
