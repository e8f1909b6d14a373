/** Tests each rule of SPEC.md on a cluster that is small enough to check by hand. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import type { Explanation } from '../../../shared/lanes/placement.ts';
import type { GenericClaim, NodeFacts, Profile } from '../../../shared/model/placement/profile.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Placer } from './placer.ts';
import { nodeFacts, profile } from './testing/fixtures.ts';

/** Wraps a `Placer` with shorthands for the messages that tests send most often. */
class Bench {
  readonly placer = new Placer();
  nowMs = 1_000_000;
  #shapes = 0;
  #tasks = 0;

  constructor(nodes: readonly NodeFacts[] = []) {
    nodes.forEach((facts, node) => this.placer.apply({ t: 'node', node, facts }));
  }

  node(node: number, facts: NodeFacts): void {
    this.placer.apply({ t: 'node', node, facts });
  }

  /**
   * Registers a service version with these placement requirements, and returns its number. Without
   * `service`, it belongs to a new service.
   */
  shape(init: Partial<Profile> = {}, service?: number): number {
    const shape = this.#shapes++;
    this.placer.apply({ t: 'profile', profile: shape, facts: profile(init) });
    this.placer.apply({
      t: 'shapes',
      shapes: Int32Array.of(shape),
      services: Int32Array.of(service ?? 1_000 + shape),
      profiles: Int32Array.of(shape),
    });
    return shape;
  }

  place(shape: number, count = 1): number[] {
    const tasks = Array.from({ length: count }, () => this.#tasks++);
    const shapes = new Int32Array(count).fill(shape);
    this.placer.apply({ t: 'place', tasks: Int32Array.from(tasks), shapes });
    return tasks;
  }

  confirm(shape: number, node: number): number {
    const task = this.#tasks++;
    const columns = { tasks: Int32Array.of(task), shapes: Int32Array.of(shape) };
    this.placer.apply({ t: 'confirm', ...columns, nodes: Int32Array.of(node) });
    return task;
  }

  hold(shape: number, node: number, options: { isActive?: boolean; claims?: GenericClaim[] } = {}) {
    const task = this.#tasks++;
    const { isActive = true, claims = [] } = options;
    this.placer.apply({
      t: 'held',
      tasks: Int32Array.of(task),
      shapes: Int32Array.of(shape),
      nodes: Int32Array.of(node),
      active: Uint8Array.of(isActive ? 1 : 0),
      claims: [{ task, claims }],
    });
    return task;
  }

  end(t: 'gone' | 'leaving' | 'inactive' | 'refused', ...tasks: number[]): void {
    this.placer.apply({ t, tasks: Int32Array.from(tasks) });
  }

  fail(task: number): void {
    this.placer.apply({ t: 'failed', tasks: Int32Array.of(task), atMs: this.nowMs });
    this.end('gone', task);
  }

  /** Runs one scheduling pass, and returns the chosen nodes in order. */
  decide(limit?: number): number[] {
    return [...this.placer.turn(this.nowMs, limit).nodes];
  }

  /**
   * Advances the clock by a second, runs a scheduling pass, and returns the explanations' texts.
   */
  explain(): string[] {
    return this.reported().map(({ text }) => text);
  }

  reported(): readonly Explanation[] {
    this.nowMs += 1_000;
    return this.placer.turn(this.nowMs).explanations;
  }
}

function platforms(os: string, architecture: string): Pick<Profile, 'platforms'> {
  return { platforms: [{ os, architecture }] };
}

function sorted(numbers: readonly number[]): number[] {
  return numbers.toSorted((a, b) => a - b);
}

/** Places one task on these nodes. Returns the chosen node, or the reason why none fits. */
function outcome(init: Partial<Profile>, nodes: readonly NodeFacts[]): number | string {
  const bench = new Bench(nodes);
  bench.place(bench.shape(init));
  const { nodes: decided, explanations } = bench.placer.turn(bench.nowMs);
  return decided[0] ?? explanations[0]?.text ?? 'nothing was said';
}

test('[PL1] an unavailable node gets no task', () => {
  const off = nodeFacts({ available: false });
  assert.equal(outcome({}, [off, nodeFacts()]), 1);
  assert.equal(outcome({}, [off]), 'no suitable node (1 node not available for new tasks)');
  assert.equal(outcome({}, [off, off]), 'no suitable node (2 nodes not available for new tasks)');
});

test('[PL1] a node whose Docker Engine is down is refused with that reason', () => {
  const down = nodeFacts({
    available: false,
    plugins: [{ type: 'EngineDown', name: 'no socket' }],
  });
  assert.equal(outcome({}, [down, nodeFacts()]), 1);
  assert.equal(outcome({}, [down]), 'no suitable node (Docker Engine is down on 1 node)');
});

test('[PL76] a task goes only to the node that has its data, and its pending reason ignores the other nodes', () => {
  const home = nodeFacts({ memoryBytes: 100 }, { id: 'home' });
  const others = [nodeFacts(), nodeFacts({ available: false })];
  assert.equal(outcome({ homes: ['home'] }, [...others, home]), 2);
  assert.equal(
    outcome({ homes: ['home'], memoryBytes: 101 }, [...others, home]),
    'no suitable node (insufficient resources on 1 node)',
  );
  assert.equal(outcome({ homes: [] }, [...others, home]), 'no suitable node');
});

test('[PL2] a node needs enough of each resource that the task reserves, and other resources are not checked', () => {
  const small = nodeFacts({ nanoCpus: 1e9, memoryBytes: 100 });
  assert.equal(outcome({ nanoCpus: 1e9, memoryBytes: 100 }, [small]), 0);
  const text = 'no suitable node (insufficient resources on 1 node)';
  assert.equal(outcome({ nanoCpus: 1e9 + 1 }, [small]), text);
  assert.equal(outcome({ memoryBytes: 101 }, [small]), text);
  assert.equal(outcome({ generic: [{ kind: 'gpu', count: 1 }] }, [small]), text);
  const gpus = nodeFacts({ generic: [{ kind: 'gpu', names: [], count: 2 }] });
  assert.equal(outcome({ generic: [{ kind: 'gpu', count: 2 }] }, [small, gpus]), 1);
  const twice = [1, 2].map((count) => ({ kind: 'gpu', count }));
  assert.equal(outcome({ generic: twice }, [gpus]), text);

  const bench = new Bench([nodeFacts({ nanoCpus: 2e9 })]);
  const half = bench.shape({ nanoCpus: 5e8 });
  bench.place(half, 5);
  assert.equal(bench.decide().length, 4);
  bench.node(0, nodeFacts({ nanoCpus: 1e9 }));
  bench.place(bench.shape({ memoryBytes: 1 }));
  assert.deepEqual(bench.decide(), [0], 'short of processors, but only memory is asked for');
});

test('[PL3] a node must have the plugins that the task needs', () => {
  const overlay = { plugins: [{ type: 'Network', name: 'overlay' }] };
  const missing = 'no suitable node (missing plugin on 1 node)';
  assert.equal(outcome(overlay, [nodeFacts({ plugins: [] })]), missing);
  assert.equal(outcome(overlay, [nodeFacts({ plugins: undefined })]), 0);
  for (const [name, want] of [
    ['overlay', 0],
    ['overlay:latest', 0],
    ['overlay:v1', missing],
    ['macvlan', missing],
  ] as const) {
    assert.equal(outcome(overlay, [nodeFacts({ plugins: [{ type: 'Network', name }] })]), want);
  }
  assert.equal(
    outcome(overlay, [nodeFacts({ plugins: [{ type: 'Log', name: 'overlay' }] })]),
    missing,
  );
  const gelf = { plugins: [{ type: 'Log', name: 'gelf' }] };
  assert.equal(outcome(gelf, [nodeFacts()]), 0, 'a node that lists no log plugin has them all');
  assert.equal(outcome(gelf, [nodeFacts({ plugins: [{ type: 'Log', name: 'syslog' }] })]), missing);
});

test('[PL4] a task goes only to a node that has the runtime it requests', () => {
  const inventory = nodeFacts({ plugins: [{ type: 'Network', name: 'overlay' }] });
  const both = nodeFacts({
    plugins: [
      { type: 'Runtime', name: 'process' },
      { type: 'Runtime', name: 'simulated' },
    ],
  });
  assert.equal(outcome({ runtime: 'docker' }, [both, inventory]), 1);
  assert.equal(outcome({ runtime: 'process' }, [inventory, both]), 1);
  assert.equal(outcome({ runtime: 'simulated' }, [inventory, both]), 1);
  assert.equal(outcome({}, [both]), 0);
  assert.equal(
    outcome({ runtime: 'docker' }, [both]),
    'no suitable node (no docker runtime on 1 node)',
  );
  assert.equal(
    outcome({ runtime: 'process' }, [inventory, inventory]),
    'no suitable node (no process runtime on 2 nodes)',
  );
});

test('[PL4] a node that reports the runtime "none" gets no task', () => {
  const none = nodeFacts({ plugins: [{ type: 'Runtime', name: 'none' }] });
  assert.equal(outcome({}, [none]), 'no suitable node (no runtime on 1 node)');
  assert.equal(outcome({}, [none, nodeFacts()]), 1);
});

test('[PL5] a node must satisfy all constraints, but all are ignored if any has a syntax error', () => {
  const east = nodeFacts({}, { labels: { zone: 'east' } });
  assert.equal(outcome({ constraints: ['node.labels.zone==east'] }, [nodeFacts(), east]), 1);
  assert.equal(
    outcome({ constraints: ['node.labels.zone==west'] }, [nodeFacts(), east]),
    'no suitable node (scheduling constraints not satisfied on 2 nodes)',
  );
  assert.equal(outcome({ constraints: ['node.labels.zone==west', 'x'] }, [east]), 0);
});

test("[PL6] the node's platform must match one of the task's platforms", () => {
  const arm = nodeFacts({}, { os: 'linux', architecture: 'aarch64' });
  const windows = nodeFacts({}, { os: 'windows', architecture: 'x86_64' });
  const nodes = [arm, windows];
  assert.equal(outcome(platforms('linux', 'arm64'), nodes), 0);
  assert.equal(outcome(platforms('windows', 'amd64'), nodes), 1);
  assert.equal(outcome(platforms('', 'amd64'), nodes), 1);
  assert.equal(outcome(platforms('linux', ''), nodes), 0);
  const unsupported = 'no suitable node (unsupported platform on 2 nodes)';
  assert.equal(outcome(platforms('linux', 'amd64'), nodes), unsupported);
  const unsaid = nodeFacts({ hasPlatform: false }, { os: '', architecture: '' });
  assert.equal(outcome(platforms('', ''), [unsaid, arm]), 1);
});

test('[PL7] only one task per node can publish a given host port', () => {
  const bench = new Bench([nodeFacts(), nodeFacts()]);
  const web = bench.shape({ hostPorts: [80] });
  const [first = -1] = bench.place(web, 3);
  assert.deepEqual(bench.decide(), [0, 1]);
  assert.deepEqual(bench.explain(), []);
  bench.place(bench.shape({ hostPorts: [81] }));
  assert.deepEqual(bench.decide(), [0]);
  bench.end('gone', first);
  assert.deepEqual(bench.decide(), [0]);
});

const onHost = (host: string, zone: string): NodeFacts =>
  nodeFacts({ plugins: [{ type: FACTS.host, name: host }] }, { labels: { zone } });

test('[PL7] two workers on the same Docker Engine share its host ports', () => {
  const nodes = [onHost('one', 'a'), onHost('one', 'b'), onHost('two', 'c')];
  for (const preferences of [[], ['node.labels.zone']]) {
    const bench = new Bench(nodes);
    const [first = -1] = bench.place(bench.shape({ hostPorts: [80], preferences }), 4);
    assert.deepEqual(bench.decide(), [0, 2]);
    bench.end('gone', first);
    assert.deepEqual(bench.decide(), [0]);
    // The host has rejoined as another node, so the old node is unavailable.
    bench.node(0, { ...onHost('one', 'a'), available: false });
    assert.deepEqual(bench.decide(), [1]);
  }
});

test('[PL7] the pending reason counts the nodes whose host port is in use', () => {
  const bench = new Bench([nodeFacts(), nodeFacts()]);
  bench.place(bench.shape({ hostPorts: [80] }), 3);
  assert.deepEqual(bench.explain(), [
    'no suitable node (host-mode port already in use on 2 nodes)',
  ]);
});

test('[PL8] max replicas bounds the active tasks of the service on a node', () => {
  const bench = new Bench([nodeFacts(), nodeFacts()]);
  const shape = bench.shape({ replicasMax: 1 }, 7);
  const [first = -1] = bench.place(shape, 3);
  const { nodes, explanations } = bench.placer.turn(bench.nowMs);
  assert.deepEqual([...nodes], [0, 1]);
  assert.deepEqual(
    explanations.map(({ text }) => text),
    ['no suitable node (max replicas per node limit exceed)'],
  );
  bench.end('inactive', first);
  assert.deepEqual(bench.decide(), [0], 'a task that is to end no longer counts');
});

test('[PL8] a task that is being replaced counts against max replicas until it is told to stop', () => {
  const bench = new Bench([nodeFacts()]);
  const shape = bench.shape({ replicasMax: 1 }, 7);
  const [old = -1] = bench.place(shape, 1);
  assert.deepEqual(bench.decide(), [0]);
  bench.end('leaving', old);
  bench.place(shape, 1);
  assert.deepEqual(bench.decide(), []);
  bench.end('inactive', old);
  assert.deepEqual(bench.decide(), [0]);
});

test('[PL8] tasks of all spec versions count against max replicas', () => {
  const bench = new Bench([nodeFacts()]);
  bench.hold(bench.shape({}, 7), 0);
  bench.place(bench.shape({ replicasMax: 1 }, 7));
  assert.deepEqual(bench.decide(), []);
});

test('[PL10] nodes are ranked by fewest tasks of the service, fewest tasks overall, most free resources, then lowest number', () => {
  const bench = new Bench([nodeFacts({ nanoCpus: 2e9 }), nodeFacts(), nodeFacts()]);
  const other = bench.shape();
  const mine = bench.shape({}, 7);
  bench.place(mine);
  assert.deepEqual(bench.decide(), [1], 'the roomier ones first, then the lower number');
  bench.place(mine);
  assert.deepEqual(bench.decide(), [2]);
  bench.hold(other, 0);
  bench.hold(other, 0);
  bench.place(mine);
  assert.deepEqual(bench.decide(), [0], 'none of the service outweighs fewer tasks');
  bench.place(other);
  assert.deepEqual(bench.decide(), [1], 'none of the service on either: fewest tasks');
});

test('[PL11] five failures in five minutes make a node the last choice', () => {
  const bench = new Bench([nodeFacts(), nodeFacts()]);
  const shape = bench.shape({}, 7);
  bench.hold(bench.shape(), 1);
  for (let failures = 0; failures < 5; failures++) {
    const [task = -1] = bench.place(shape);
    assert.deepEqual(bench.decide(), [0]);
    bench.fail(task);
  }
  bench.place(shape, 2);
  assert.deepEqual(bench.decide(), [1, 1], 'even though it has a task already');
  bench.place(bench.shape({}, 7));
  assert.deepEqual(bench.decide(), [0], 'another version of the service is not tainted');
  bench.nowMs += 300_000;
  bench.place(shape);
  assert.deepEqual(bench.decide(), [0], 'five minutes later it is forgotten');
});

test('[PL11] a node is not penalized for failures of preassigned tasks, and removing a node clears its failures', () => {
  const bench = new Bench([nodeFacts(), nodeFacts()]);
  const shape = bench.shape({}, 7);
  for (let failures = 0; failures < 6; failures++) {
    const task = bench.confirm(shape, 0);
    assert.deepEqual(bench.decide(), [0]);
    bench.fail(task);
  }
  for (let failures = 0; failures < 5; failures++) {
    const [task = -1] = bench.place(shape);
    assert.deepEqual(bench.decide(), [0]);
    bench.fail(task);
  }
  bench.placer.apply({ t: 'nodeGone', node: 0 });
  bench.node(0, nodeFacts());
  bench.place(shape);
  assert.deepEqual(bench.decide(), [0]);
});

test('[PL11] of two nodes with many failures, the one with fewer is chosen, even if a spread preference puts them in different groups', () => {
  const zones = ['a', 'b'].map((zone) => nodeFacts({}, { labels: { zone } }));
  for (const preferences of [[], ['node.labels.zone']]) {
    const bench = new Bench(zones);
    const shape = bench.shape({ preferences }, 7);
    for (const [node, failures] of [
      [0, 6],
      [1, 5],
    ] as const) {
      bench.node(1 - node, nodeFacts({ available: false }));
      for (let failed = 0; failed < failures; failed++) {
        const [task = -1] = bench.place(shape);
        assert.deepEqual(bench.decide(), [node]);
        bench.fail(task);
      }
      zones.forEach((facts, number) => bench.node(number, facts));
    }
    bench.place(shape);
    assert.deepEqual(bench.decide(), [1]);
  }
});

test('[PL12] new tasks balance a service to within one task per node, whatever its earlier distribution', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.nat(6), { minLength: 1, maxLength: 12 }),
      fc.integer({ min: 1, max: 80 }),
      (before, count) => {
        const bench = new Bench(before.map(() => nodeFacts()));
        const shape = bench.shape({}, 7);
        const replicas = [...before];
        before.forEach((tasks, node) => {
          for (let task = 0; task < tasks; task++) bench.hold(shape, node);
        });
        bench.place(shape, count);
        for (const node of bench.decide()) replicas[node] = (replicas[node] ?? 0) + 1;
        const placedOn = replicas.filter((tasks, node) => tasks > (before[node] ?? 0));
        assert.ok(Math.max(...placedOn) - Math.min(...replicas) <= 1);
      },
    ),
  );
});

test('[PL13] a spread preference balances tasks over label values first, and then over nodes', () => {
  const zones = ['a', 'a', 'b'].map((zone) => nodeFacts({}, { labels: { zone } }));
  const bench = new Bench(zones);
  bench.place(bench.shape({ preferences: ['node.labels.zone'] }), 4);
  assert.deepEqual(sorted(bench.decide()), [0, 1, 2, 2]);
});

test("[PL84] tasks on an unavailable node still count when spreading over that node's label value", () => {
  const zones = ['a', 'a', 'b'].map((zone) => nodeFacts({}, { labels: { zone } }));
  const bench = new Bench(zones);
  const shape = bench.shape({ preferences: ['node.labels.zone'] }, 7);
  for (let task = 0; task < 3; task++) bench.hold(shape, 0);
  bench.node(0, nodeFacts({ available: false }, { labels: { zone: 'a' } }));
  bench.place(shape, 4);
  assert.deepEqual(bench.decide(), [2, 2, 2, 1]);
});

test('[PL13] if two values of a spread label have equally many tasks, the value with the better node gets the next', () => {
  const zones = ['a', 'b', 'c'].map((zone) => nodeFacts({}, { labels: { zone } }));
  const bench = new Bench(zones);
  for (let service = 0; service < 6; service++) {
    bench.place(bench.shape({ preferences: ['node.labels.zone'] }));
  }
  assert.deepEqual(bench.decide(), [0, 1, 2, 0, 1, 2]);
});

test('[PL14] if the nodes with one value of a spread label are full, the others get the tasks, and unknown spread descriptors are ignored', () => {
  const small = nodeFacts({ nanoCpus: 1e9 }, { engineLabels: { rack: 'a' } });
  const bench = new Bench([small, nodeFacts({}, { engineLabels: { rack: 'b' } }), nodeFacts()]);
  const preferences = ['node.hostname', 'engine.labels.rack', 'nonsense'];
  bench.place(bench.shape({ nanoCpus: 1e9, preferences }), 7);
  assert.deepEqual(sorted(bench.decide()), [0, 1, 1, 1, 2, 2, 2]);
});

test('[PL14] nested spread preferences balance tasks over zones, and then over the racks of each zone', () => {
  const nodes = ['a1', 'a1', 'a2', 'b1'].map((place) =>
    nodeFacts({}, { labels: { zone: place.slice(0, 1), rack: place.slice(1) } }),
  );
  const bench = new Bench(nodes);
  bench.place(bench.shape({ preferences: ['node.labels.zone', 'node.labels.rack'] }), 8);
  assert.deepEqual(sorted(bench.decide()), [0, 1, 2, 2, 3, 3, 3, 3]);
});

test('[PL16] tasks spread over the nodes that match an affinity until those are full, and then go to others', () => {
  const labels = { disk: 'ssd' };
  const ssd = (cpus: number): NodeFacts => nodeFacts({ nanoCpus: cpus * 1e9 }, { labels });
  const bench = new Bench([nodeFacts(), ssd(2), ssd(1), nodeFacts()]);
  const liking = { preferences: ['affinity=node.labels.disk==ssd'], nanoCpus: 1e9 };
  bench.place(bench.shape(liking), 5);
  assert.deepEqual(bench.decide(), [1, 2, 1, 0, 3]);
  const shunning = { preferences: ['affinity=node.labels.disk!=ssd'] };
  for (let service = 0; service < 3; service++) bench.place(bench.shape(shunning));
  assert.deepEqual(sorted(bench.decide()), [0, 0, 3], 'one task of each service');
});

test('[PL17] with pack, tasks fill one node after another, starting with nodes that have tasks', () => {
  const bench = new Bench([2, 4, 3].map((cpus) => nodeFacts({ nanoCpus: cpus * 1e9 })));
  bench.hold(bench.shape({ nanoCpus: 1e9 }), 1);
  const packed = { preferences: ['pack'], nanoCpus: 1e9 };
  bench.place(bench.shape(packed), 6);
  assert.deepEqual(bench.decide(), [1, 1, 1, 0, 0, 2]);
  bench.place(bench.shape(packed));
  assert.deepEqual(bench.decide(), [2]);
});

test('[PL15] named generic resources are claimed in the order in which the node lists them', () => {
  const gpus = { kind: 'gpu', names: ['z', 'a', 'm', 'b'], count: 0 };
  const disks = { kind: 'disk', names: [], count: 3 };
  const bench = new Bench([nodeFacts({ generic: [gpus, disks] })]);
  const generic = [
    { kind: 'gpu', count: 2 },
    { kind: 'disk', count: 1 },
  ];
  const [first = -1, second = -1] = bench.place(bench.shape({ generic }), 2);
  const disk = { kind: 'disk', names: [], count: 1 };
  assert.deepEqual(bench.placer.turn(bench.nowMs).claims, [
    { task: first, claims: [{ kind: 'gpu', names: ['z', 'a'], count: 0 }, disk] },
    { task: second, claims: [{ kind: 'gpu', names: ['m', 'b'], count: 0 }, disk] },
  ]);
  bench.end('gone', first);
  const held = { kind: 'gpu', names: ['a'], count: 0 };
  bench.hold(bench.shape(), 0, { claims: [held] });
  const [third = -1] = bench.place(bench.shape({ generic: [{ kind: 'gpu', count: 1 }] }));
  assert.deepEqual(bench.placer.turn(bench.nowMs).claims, [
    { task: third, claims: [{ kind: 'gpu', names: ['z'], count: 0 }] },
  ]);
});

test('[PL20] a preassigned task waits for its node, and its pending reason has no "no suitable node" prefix', () => {
  const full = nodeFacts({ nanoCpus: 1e9 });
  const bench = new Bench([full, nodeFacts()]);
  const shape = bench.shape({ nanoCpus: 1e9 });
  const holder = bench.hold(shape, 0);
  const task = bench.confirm(shape, 0);
  const outcomeBefore = bench.placer.turn(bench.nowMs);
  assert.equal(outcomeBefore.tasks.length, 0);
  assert.deepEqual(
    outcomeBefore.explanations.map(({ tasks, text }) => [[...tasks], text]),
    [[[task], 'insufficient resources on 1 node']],
  );
  assert.deepEqual(bench.explain(), [], 'it is said once');
  bench.node(0, { ...full, available: false });
  assert.deepEqual(bench.explain(), ['1 node not available for new tasks']);
  bench.node(0, full);
  assert.deepEqual(bench.explain(), ['insufficient resources on 1 node']);
  bench.end('gone', holder);
  assert.deepEqual(bench.decide(), [0]);
});

test('[PL20] a task preassigned to an unknown node waits for it, with no pending reason', () => {
  const bench = new Bench();
  bench.confirm(bench.shape(), 3);
  assert.deepEqual(bench.explain(), []);
  bench.node(3, nodeFacts());
  assert.deepEqual(bench.decide(), [3]);
});

test('[PL20] preassigned tasks are confirmed before other tasks are placed', () => {
  const bench = new Bench([nodeFacts({ nanoCpus: 1e9 })]);
  const shape = bench.shape({ nanoCpus: 1e9 });
  bench.place(shape);
  const given = bench.confirm(shape, 0);
  assert.deepEqual([...bench.placer.turn(bench.nowMs).tasks], [given]);
});

test('[PL21] pending reasons are sorted by node count, then by filter order', () => {
  const nodes = [
    nodeFacts({ nanoCpus: 0 }),
    nodeFacts({ nanoCpus: 0 }),
    nodeFacts({ available: false }),
    nodeFacts({}, { labels: { zone: 'a' } }),
  ];
  const constraints = ['node.labels.zone==b'];
  assert.equal(
    outcome({ nanoCpus: 1, constraints }, nodes),
    'no suitable node (insufficient resources on 2 nodes; 1 node not available for new tasks; ' +
      'scheduling constraints not satisfied on 1 node)',
  );
  assert.equal(outcome({}, []), 'no suitable node');
});

test('[PL22] a pending reason is reported once per task, and recomputed at most once a second', () => {
  const bench = new Bench([nodeFacts({ nanoCpus: 0 })]);
  const shape = bench.shape({ nanoCpus: 1 });
  const first = bench.place(shape, 2);
  const [reported] = bench.reported();
  assert.deepEqual([...(reported?.tasks ?? [])], first);
  assert.equal(reported?.text, 'no suitable node (insufficient resources on 1 node)');
  assert.deepEqual(bench.reported(), []);
  const second = bench.place(shape);
  assert.deepEqual([...(bench.reported()[0]?.tasks ?? [])], second);

  bench.node(1, nodeFacts({ nanoCpus: 0 }));
  const reportedAtMs = bench.nowMs;
  bench.reported();
  bench.node(2, nodeFacts({ nanoCpus: 0 }));
  const soon = bench.placer.turn(bench.nowMs + 10);
  assert.deepEqual(soon.explanations, []);
  assert.equal(soon.wakeAtMs, reportedAtMs + 2_000);
  const later = bench.placer.turn(reportedAtMs + 2_000);
  assert.equal(later.explanations[0]?.text, 'no suitable node (insufficient resources on 3 nodes)');
  assert.equal(later.explanations[0]?.tasks.length, 3);
  assert.equal(later.wakeAtMs, undefined);
});

test('[PL23] a waiting task is retried whenever resources are released or a node changes', () => {
  const tight = nodeFacts({ nanoCpus: 1e9 });
  const bench = new Bench([tight]);
  const whole = bench.shape({ nanoCpus: 1e9 });
  const holder = bench.hold(whole, 0);
  const stopping = bench.hold(bench.shape({ memoryBytes: 8 * 2 ** 30 }), 0, { isActive: false });
  bench.place(whole);
  bench.place(bench.shape({ memoryBytes: 1 }));
  assert.deepEqual(bench.decide(), []);
  bench.end('gone', holder);
  assert.deepEqual(bench.decide(), [0], 'another service left');
  bench.end('gone', stopping);
  assert.deepEqual(bench.decide(), [0], 'a task that was no longer active left');
  bench.place(bench.shape({ constraints: ['node.labels.new==yes'] }));
  assert.deepEqual(bench.decide(), []);
  bench.node(0, nodeFacts({}, { labels: { new: 'yes' } }));
  assert.deepEqual(bench.decide(), [0], 'a label was set');
  bench.place(bench.shape({ nanoCpus: 4e9 }));
  assert.deepEqual(bench.decide(), []);
  bench.node(1, nodeFacts());
  assert.deepEqual(bench.decide(), [1], 'a node joined');
});

test('[PL23] a task that is deleted while it waits is not placed', () => {
  const bench = new Bench([nodeFacts({ available: false })]);
  const shape = bench.shape();
  const [first = -1, second = -1, third = -1] = bench.place(shape, 3);
  const given = bench.confirm(shape, 0);
  bench.end('gone', second, given);
  bench.decide();
  bench.node(0, nodeFacts());
  assert.deepEqual([...bench.placer.turn(bench.nowMs).tasks], [first, third]);
});

test('[PL24] a decision that the store rejects is undone, and the task waits again', () => {
  const gpu = { kind: 'gpu', names: ['g'], count: 0 };
  const bench = new Bench([nodeFacts({ nanoCpus: 1e9, generic: [gpu] })]);
  const shape = bench.shape({
    nanoCpus: 1e9,
    generic: [{ kind: 'gpu', count: 1 }],
    hostPorts: [80],
    replicasMax: 1,
  });
  for (const enter of [() => bench.place(shape)[0] ?? -1, () => bench.confirm(shape, 0)]) {
    const task = enter();
    for (let time = 0; time < 3; time++) {
      assert.deepEqual([...bench.placer.turn(bench.nowMs).tasks], [task]);
      assert.equal(bench.placer.activeTasks(0), 1);
      bench.end('refused', task);
      assert.equal(bench.placer.activeTasks(0), 0);
    }
    bench.end('gone', task);
    bench.decide();
  }
});

test('[PL25] a scheduling pass stops at its limit of decisions, and reports whether more remain', () => {
  const bench = new Bench([nodeFacts(), nodeFacts()]);
  bench.place(bench.shape(), 3);
  bench.place(bench.shape(), 2);
  const turns = [1, 2, 3].map(() => bench.placer.turn(bench.nowMs, 2));
  assert.deepEqual(
    turns.map(({ tasks, hasMore }) => [tasks.length, hasMore]),
    [
      [2, true],
      [2, true],
      [1, false],
    ],
  );
});

test('[PL30] a stopping task keeps its reservations until it is gone', () => {
  const bench = new Bench([nodeFacts({ nanoCpus: 1e9 })]);
  const shape = bench.shape({ nanoCpus: 1e9 });
  const [task = -1] = bench.place(shape);
  bench.decide();
  bench.end('inactive', task);
  assert.equal(bench.placer.activeTasks(0), 0);
  bench.place(shape);
  assert.deepEqual(bench.decide(), []);
  bench.end('gone', task);
  assert.deepEqual(bench.decide(), [0]);
  assert.equal(bench.placer.activeTasks(0), 1);
});

test('[PL53] if most nodes already run a service, its new task goes to the node with the fewest of its tasks, then to the least loaded', () => {
  const bench = new Bench(Array.from({ length: 9 }, () => nodeFacts()));
  const shape = bench.shape();
  bench.place(shape, 8);
  assert.deepEqual(bench.decide(), [0, 1, 2, 3, 4, 5, 6, 7]);
  bench.hold(bench.shape(), 0);
  bench.place(shape, 3);
  assert.deepEqual(bench.decide(), [8, 1, 2]);
  bench.place(shape, 12);
  assert.deepEqual(bench.decide(), [3, 4, 5, 6, 7, 8, 0, 1, 2, 3, 4, 5]);
});

test('[PL54] the first task of each service goes to the least loaded node, regardless of spread preferences', () => {
  const zones = ['a', 'a', 'a', 'b'];
  const bench = new Bench(zones.map((zone) => nodeFacts({ nanoCpus: 2e9 }, { labels: { zone } })));
  const spread = { preferences: ['node.labels.zone'], nanoCpus: 1e9 };
  for (let i = 0; i < 3; i++) bench.place(bench.shape(spread));
  assert.deepEqual(bench.decide(), [0, 1, 2]);
  bench.node(0, nodeFacts({ nanoCpus: 8e9 }, { labels: { zone: 'a' } }));
  for (let i = 0; i < 3; i++) bench.place(bench.shape(spread));
  assert.deepEqual(bench.decide(), [3, 0, 1], 'the emptiest first; then the roomiest');
  for (let i = 0; i < 9; i++) bench.place(bench.shape(spread));
  assert.deepEqual(bench.decide(), [2, 3, 0, 0, 0, 0, 0, 0], 'each as long as it has room');
});

test('[PL55] services with the same requirements share one pending reason, unless they limit replicas per node', () => {
  const bench = new Bench([nodeFacts({ nanoCpus: 1e9 })]);
  bench.placer.apply({ t: 'profile', profile: 100, facts: profile({ nanoCpus: 2e9 }) });
  bench.placer.apply({ t: 'profile', profile: 101, facts: profile({ replicasMax: 1 }) });
  bench.placer.apply({
    t: 'shapes',
    shapes: Int32Array.of(101, 102, 103, 104, 105),
    services: Int32Array.of(1, 2, 3, 4, 5),
    profiles: Int32Array.of(100, 100, 100, 101, 101),
  });
  for (const shape of [101, 102, 103]) bench.place(shape, 2);
  const [reported, ...more] = bench.reported();
  assert.equal(reported?.text, 'no suitable node (insufficient resources on 1 node)');
  assert.deepEqual([[...(reported?.tasks ?? [])], more], [[0, 1, 2, 3, 4, 5], []]);
  bench.place(104, 2);
  bench.place(105, 1);
  assert.deepEqual(
    bench.decide(),
    [0, 0],
    'that one service has its most does not count for another',
  );
});

test('an invalid message from the main thread throws', () => {
  const bench = new Bench([nodeFacts()]);
  const shape = bench.shape();
  const [task = -1] = bench.place(shape);
  assert.throws(() => bench.placer.apply({ t: 'shapesGone', shapes: Int32Array.of(shape) }));
  assert.throws(() => bench.end('refused', task));
  assert.throws(() => bench.end('gone', 99));
  assert.throws(() => bench.place(99));
  assert.throws(() => bench.node(1 << 22, nodeFacts()));
});

test("[PL56] the search for a service's nodes resumes in the next scheduling pass, and restarts if the nodes have changed", () => {
  const cluster = Array.from({ length: 5 }, () => nodeFacts({ nanoCpus: 3e9 }));
  const bench = new Bench(cluster);
  const service = 7;
  const shape = bench.shape({ nanoCpus: 1e9 }, service);
  bench.place(shape, 4);
  assert.deepEqual(bench.decide(3), [0, 1, 2]);
  assert.deepEqual(bench.decide(), [3]);
  bench.place(shape, 3);
  assert.deepEqual(bench.decide(2), [4, 0], 'on to the next level');
  bench.node(5, nodeFacts({ nanoCpus: 3e9 }));
  assert.deepEqual(bench.decide(), [5], 'a node came');
  const other = bench.shape({ nanoCpus: 2e9 });
  bench.place(other);
  assert.deepEqual(bench.decide(), [1], 'another service took a node');
  bench.place(shape, 2);
  assert.deepEqual(bench.decide(1), [2]);
  assert.deepEqual(bench.decide(1), [3]);
  const later = bench.shape({ nanoCpus: 1e9, constraints: ['node.id!=x'] }, service);
  bench.place(later, 2);
  assert.deepEqual(bench.decide(1), [4], 'another version of the service counts as the same');
  bench.place(shape);
  assert.deepEqual(sorted(bench.decide()), [0, 5]);
});

test('[PL10] a service is spread evenly while the cluster grows node by node', () => {
  const bench = new Bench();
  const other = bench.shape();
  const shape = bench.shape();
  for (let node = 0; node < 100; node++) {
    bench.node(node, nodeFacts());
    // Each new node gets no more tasks of the other service than the earlier ones, so it is the
    // first choice until it has tasks of this service.
    for (let i = node; i < 100; i += 10) bench.hold(other, node);
    bench.place(shape, 2);
    assert.deepEqual(bench.decide(), [node, node]);
  }
  bench.place(shape, 200);
  const nodes = bench.decide();
  for (const half of [nodes.slice(0, 100), nodes.slice(100)]) assert.equal(new Set(half).size, 100);
});

test("[PL18] a retried task avoids the nodes that could not start its slot's earlier tasks, whatever its placement preferences", () => {
  const zones = ['a', 'b', 'c'].map((zone) => nodeFacts({}, { labels: { zone } }));
  for (const preferences of [
    [],
    ['pack'],
    ['node.labels.zone'],
    ['affinity=node.labels.zone==a'],
  ]) {
    const nodeFor = (avoided: number[], nodes = zones): number[] => {
      const bench = new Bench(nodes);
      const shape = bench.shape({ preferences });
      if (nodes.length > 1) bench.hold(shape, 2);
      const [task = -1] = bench.place(shape);
      bench.placer.apply({ t: 'avoid', task, nodes: Int32Array.from(avoided) });
      return bench.decide();
    };
    assert.deepEqual(nodeFor([0, 1]), [2]);
    assert.deepEqual(nodeFor([2, 0]), [1]);
    assert.notDeepEqual(nodeFor([0, 1, 2]), [0]);
    assert.deepEqual(nodeFor([0], zones.slice(0, 1)), [0], 'no other node can take it');
  }
});

test('[PL18] only the retried task avoids the node where its slot failed, and one pass places any number of retried tasks', () => {
  const bench = new Bench([nodeFacts(), nodeFacts()]);
  const shape = bench.shape();
  const avoid = (task = -1): void =>
    bench.placer.apply({ t: 'avoid', task, nodes: Int32Array.of(0) });
  avoid(bench.place(shape, 4)[2]);
  assert.deepEqual(bench.decide(), [0, 1, 1, 0]);
  for (const task of bench.place(shape, 300)) avoid(task);
  assert.equal(bench.decide().length, 300);
});

const withDisk = (name: string): NodeFacts => nodeFacts({ plugins: [{ type: 'Disk', name }] });

test('[PL82] a node whose disk was full takes tasks again once it has free space', () => {
  const full = withDisk('docker full');
  assert.equal(outcome({}, [full, withDisk('state full'), withDisk('state low')]), 2);
  assert.equal(outcome({ dataNode: full.subject.id }, [full]), 0);
  const bench = new Bench([full]);
  bench.confirm(bench.shape(), 0);
  bench.place(bench.shape());
  const reason = 'no disk space on 1 node';
  assert.deepEqual(bench.explain(), [reason, `no suitable node (${reason})`]);
  bench.node(0, withDisk('docker low'));
  assert.deepEqual(bench.decide(), [0, 0]);
});
