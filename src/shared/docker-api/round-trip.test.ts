/** Properties of the translation, on random specs. `SKEIN_SEED` replays a run. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TEST_SEED } from '../../../test/support/seed.ts';
import { Random } from '../kit/random.ts';
import { withContainer } from '../spec/edit.ts';
import { MESSAGES } from '../wire/gen/descriptor.ts';
import { Cluster, Config, Node, Secret } from '../wire/gen/objects.ts';
import { ContainerSpec, ServiceSpec } from '../wire/gen/specs.ts';
import { compile, type Compiled, isMessage, shortName } from './field.ts';
import {
  clusterSpecOf,
  configSpecOf,
  nodeSpecOf,
  secretSpecOf,
  serviceSpecOf,
} from './from-docker.ts';
import { InvalidBody } from './go-json.ts';
import { SERVICE_SPEC } from './spec-fields.ts';
import { pick, randomMessage } from './testing/random-message.ts';
import { clusterJson, configJson, nodeJson, secretJson, serviceSpecJson } from './to-docker.ts';
import { serviceUpdate } from './updates.ts';
import { timeJson } from './write.ts';

const SEED = TEST_SEED;
const RUNS = 100;
const ROWS = compile(ServiceSpec.name, SERVICE_SPEC);

function property(title: string, check: (random: Random) => void): void {
  test(title, (t) => {
    t.diagnostic(`SKEIN_SEED=${SEED}`);
    const random = new Random(SEED);
    for (let run = 0; run < RUNS; run += 1) check(random);
  });
}

/** The value as the server parses it after it went over the wire. */
const sent = (json: unknown): unknown =>
  JSON.parse(JSON.stringify(json), (_key, value: unknown, context?: { source?: string }) =>
    Number.isInteger(value) && !Number.isSafeInteger(value) ? BigInt(context?.source ?? '') : value,
  );

function randomSpec(random: Random): ServiceSpec {
  const spec = randomMessage(random, ServiceSpec);
  const mode = spec.mode ?? { case: 'global', value: {} };
  return withContainer({ ...spec, mode }, randomMessage(random, ContainerSpec));
}

/** Rewrites the members of every object that a table describes. `undefined` removes one. */
function rewritten(
  json: unknown,
  rows: readonly Compiled[] | undefined,
  change: (row: Compiled, value: unknown) => readonly [string, unknown] | undefined,
): unknown {
  if (rows === undefined || !isMessage(json)) return json;
  if (Array.isArray(json)) return json.map((item) => rewritten(item, rows, change));
  const entries = rows.map((row) => change(row, rewritten(json[row.name], row.children, change)));
  return Object.fromEntries(entries.filter((entry) => entry !== undefined));
}

property('a spec that is written and read again has the same JSON', (random) => {
  const json = sent(serviceSpecJson(randomSpec(random)));
  assert.deepEqual(sent(serviceSpecJson(serviceSpecOf(json, { version: 52 }))), json);
});

property(
  'an unchanged update by a client of any version leaves the tasks as they are',
  (random) => {
    const stored = randomSpec(random);
    const version = 24 + random.below(29);
    // Items of a list are told apart by these, and a valid spec has no two of the same.
    if (hasTwins(stored)) return;
    const known = rewritten(serviceSpecJson(stored), ROWS, ({ name, field }, value) =>
      (field.since ?? 0) > version ? undefined : [name, value],
    );
    const { spec, warnings } = serviceUpdate(
      serviceSpecOf(sent(known), { version, stored }),
      stored,
      true,
    );
    assert.deepEqual(warnings, []);
    assert.deepEqual([spec.task, spec.endpoint], [stored.task, stored.endpoint], `1.${version}`);
    assert.deepEqual(sent(serviceSpecJson(spec)), sent(serviceSpecJson(stored)));
  },
);

function hasTwins({ task, networks, endpoint }: ServiceSpec): boolean {
  const container = task.runtime?.case === 'container' ? task.runtime.value : undefined;
  const keys = [
    container?.mounts.map(({ target }) => target),
    container?.configs.map(({ configId }) => configId),
    endpoint?.ports.map(({ targetPort }) => String(targetPort)),
    task.networks.map(({ target }) => target),
    networks.map(({ target }) => target),
  ];
  return keys.some((list = []) => new Set(list).size < list.length);
}

property('keys may have any case, and null is no value', (random) => {
  const json = serviceSpecJson(randomSpec(random));
  const odd = rewritten(json, ROWS, ({ name }, value) => [
    random.below(2) === 0 ? name.toLowerCase() : name.toUpperCase(),
    value ?? null,
  ]);
  assert.deepEqual(
    serviceSpecOf(sent(odd), { version: 52 }),
    serviceSpecOf(sent(json), { version: 52 }),
  );
});

const ODD = [null, true, -1, 1.5, 1e30, 2 ** 40, '', 'x', [], [null], [[1]], {}, { a: {} }];

property('a body with wrong values is refused, or gives a spec that can be stored', (random) => {
  const stored = randomSpec(random);
  const body = rewritten(serviceSpecJson(stored), ROWS, ({ name }, value) => [
    name,
    random.below(100) === 0 ? pick(random, ODD) : value,
  ]);
  let spec: ServiceSpec;
  try {
    spec = serviceSpecOf(JSON.parse(JSON.stringify(body)), { version: 41, stored });
  } catch (error) {
    return assert.ok(error instanceof InvalidBody, String(error));
  }
  assert.deepEqual(ServiceSpec.decode(ServiceSpec.encode(spec)), spec);
});

property(
  'the specs of nodes, secrets, configs and the swarm survive an unchanged update',
  (random) => {
    const version = 52;
    const node = randomMessage(random, Node);
    assert.deepEqual(
      nodeSpecOf(sent(nodeJson(node)['Spec']), { version, stored: node.spec }),
      node.spec,
    );
    const secret = randomMessage(random, Secret);
    const secretSpec = sent(secretJson(secret)['Spec']);
    assert.deepEqual(secretSpecOf(secretSpec, { version, stored: secret.spec }), secret.spec);
    const config = randomMessage(random, Config);
    const configSpec = sent(configJson(config)['Spec']);
    assert.deepEqual(configSpecOf(configSpec, { version, stored: config.spec }), config.spec);
    const cluster = randomMessage(random, Cluster);
    const clusterSpec = sent(clusterJson(cluster)['Spec']);
    assert.deepEqual(clusterSpecOf(clusterSpec, { version, stored: cluster.spec }), cluster.spec);
  },
);

property('times are written as Go writes them', (random) => {
  const seconds = random.next() - 2 ** 31;
  const nanos = random.below(1000) * 10 ** random.below(7);
  const fraction = `.${String(nanos).padStart(9, '0')}`.replace(/\.?0*$/, '');
  const whole = new Date(seconds * 1000).toISOString().slice(0, 19);
  assert.equal(timeJson({ seconds, nanos }), `${whole}${fraction}Z`);
});

function* keysIn(rows: readonly Compiled[]): Generator<string> {
  for (const { path, children = [] } of rows) {
    yield* path.map(({ message, key }) => `${message}.${key}`);
    yield* keysIn(children);
  }
}

test('every field of a service spec has a row, so that no update can lose one', () => {
  const keys = new Set(keysIn(ROWS));
  const messages = new Set(keys.values().map((key) => key.slice(0, key.lastIndexOf('.'))));
  const missing = Object.entries(MESSAGES)
    .filter(([type]) => messages.has(shortName(type)))
    .flatMap(([type, rows]) => rows.map(([, key]) => `${shortName(type)}.${key}`))
    .filter((key) => !keys.has(key));
  // The runtime of plugins, which Skein does not run.
  assert.deepEqual(missing, ['TaskSpec.generic']);
});
