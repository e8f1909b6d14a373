/**
 * The leader's work grows no faster than its job. Each cluster lives at two sizes, and every function, every call's
 * messages and their bytes are compared between them. Nothing is timed, so the counts are the same in every run.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RUNS_LONG } from '../../support/long.ts';
import type { Work } from './counts.ts';
import type { Phase, Size } from './life.ts';

// The counting must begin before the product's code is loaded.
await import('./work.ts');
const { workOfLife } = await import('./life.ts');

/** The large job is this many times the small one. */
const FACTOR = 8;
/** Linear work grows 8 times, and quadratic work 64 times. Sorting and fuller hash tables are in between. */
const LINEAR_MAX = 28;
/** For the exceptions. Cubic work grows 512 times. */
const QUADRATIC_MAX = 128;
const NEGLIGIBLE = 300;
/** For code that the small cluster never runs, such as the growth of a table. */
const UNCOMPARED_MAX = 5000;

/** Work that is known to be quadratic. Without `names`, it is all work of those phases. */
type Exception = {
  readonly why: string;
  readonly phases: readonly Phase[];
  readonly names?: RegExp;
};

const NEW_NETWORK: Exception = {
  why: 'a new network is checked against the subnets and MTUs of all nodes, and against all other networks',
  phases: ['networks'],
};
const VOLUMES: Exception = {
  why: 'a change of a node or a volume reconciles all volumes',
  phases: ['volumes', 'reconnection'],
};
const PLACEMENT: Exception = {
  why: "a search for a node, in the placement thread, starts from the service's and the nodes' task counts",
  phases: ['update'],
  names: /^workers\/placement\//,
};
const ATTACHMENTS: Exception = {
  why: 'a node is stored whole for each network that it joins',
  phases: ['creation'],
};
const FEEDS: Exception = {
  why: 'every node gets every task of its networks, and every published port',
  phases: ['creation', 'update', 'reconnection'],
  names:
    /^\/skein\.v1\.Routes\/Watch|network\/mesh\/|shared\/wire\/|\/(feed|wake-flag|deep-equal|editions|task-counts|rpc\/service)\.ts/,
};

type Shape = { readonly size: (times: number) => Size; readonly exceptions: readonly Exception[] };

const FEW_NODES: Shape = {
  size: (n) => ({ nodes: 2, services: 4 * n, replicas: 2, networks: 4 * n, databases: 0 }),
  exceptions: [NEW_NETWORK, ATTACHMENTS, PLACEMENT],
};

const SHAPES: Readonly<Record<string, Shape>> = {
  'nodes, replicas and volumes': {
    size: (n) => ({ nodes: 3 * n, services: 2, replicas: 12 * n, networks: 0, databases: n }),
    exceptions: [VOLUMES, PLACEMENT],
  },
  'services and networks on two nodes': FEW_NODES,
};

const LONG_SHAPES: Readonly<Record<string, Shape>> = {
  'nodes, small services and networks': {
    size: (n) => ({ nodes: 8 * n, services: 6 * n, replicas: 2, networks: 3 * n, databases: 1 }),
    exceptions: [NEW_NETWORK],
  },
  'nodes and services with ports on one network': {
    size: (n) => ({
      nodes: 3 * n,
      services: 2 * n,
      replicas: 4,
      networks: 1,
      databases: 0,
      hasPorts: true,
    }),
    exceptions: [FEEDS],
  },
};

type Lives = readonly [small: ReadonlyMap<Phase, Work>, large: ReadonlyMap<Phase, Work>];

const lived = new Map<Shape, Lives>();

async function livesOf(shape: Shape): Promise<Lives> {
  const lives = lived.get(shape) ?? [
    await workOfLife(shape.size(1)),
    await workOfLife(shape.size(FACTOR)),
  ];
  lived.set(shape, lives);
  return lives;
}

function* excesses([small, large]: Lives, exceptions: readonly Exception[]): Generator<string> {
  for (const [phase, work] of large) {
    for (const [name, count] of [...work].toSorted(([, a], [, b]) => b - a)) {
      const before = small.get(phase)?.get(name) ?? 0;
      const exception = exceptions.find(
        ({ phases, names }) => phases.includes(phase) && (names?.test(name) ?? true),
      );
      const max = before * (exception ? QUADRATIC_MAX : LINEAR_MAX) + NEGLIGIBLE;
      if (count <= (before === 0 ? UNCOMPARED_MAX : max)) continue;
      const note = exception ? `, which is too much even though ${exception.why}` : '';
      yield `${phase}: ${name} grows from ${before} to ${count}${note}`;
    }
  }
}

for (const [title, shape] of Object.entries({ ...SHAPES, ...(RUNS_LONG && LONG_SHAPES) })) {
  test(`work grows no faster than the job with more ${title}`, async () => {
    const found = [...excesses(await livesOf(shape), shape.exceptions)];
    assert.ok(found.length === 0, `with ${FACTOR} times the job:\n${found.join('\n')}`);
  });
}

test('listings judge each node, and not the node of each task', async () => {
  const [small, large] = (await livesOf(FEW_NODES)).map((life) =>
    life.get('listings')?.get('shared/model/nodes/engine-outage.ts isOutagePlugin'),
  );
  assert.ok(small !== undefined && small > 0);
  assert.equal(large, small);
});

test('the check finds the quadratic work of a stated exception', async () => {
  const found = [...excesses(await livesOf(FEW_NODES), [])].join('\n');
  assert.match(found, /^networks: \S+ networkConflictProblems /m);
  assert.match(found, /^creation: main\/network\/mesh\/core\/attachments\.ts /m);
});
