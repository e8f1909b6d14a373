/**
 * The placement benchmark's scenarios. The plain ones have the node and task counts of SwarmKit's
 * scheduler benchmark. In the harder ones filters reject nodes, nodes differ, or the cluster
 * changes.
 */
import type { NodeFacts, Profile } from '../../src/shared/model/placement/profile.ts';
import { nodeFacts, profile } from '../../src/workers/placement/core/testing/fixtures.ts';

/** Whether each task is its own service (`alone`), or the tasks belong to a few services. */
export type Grouping = 'alone' | 'services';

export type Scenario = {
  readonly name: string;
  readonly nodes: number;
  readonly tasks: number;
  /** The number of batches in which the tasks arrive, each followed by a scheduling pass. */
  readonly turns: number;
  /** The number of services that the tasks belong to, unless each task is its own service. */
  readonly services: number;
  readonly factsOf: (node: number) => NodeFacts;
  readonly profiles: readonly Profile[];
  /**
   * In each round, this share of the nodes goes down and the previous ones return. The lost tasks
   * are placed again.
   */
  readonly flapping?: { readonly rounds: number; readonly share: number };
};

const GIB = 2 ** 30;

function plain(nodes: number, tasks: number, turns = 1): Scenario {
  const name = `${nodes} nodes × ${tasks}`;
  return {
    name,
    nodes,
    tasks,
    turns,
    services: 1,
    factsOf: () => nodeFacts(),
    profiles: [profile()],
  };
}

/** A scenario in which all tasks need a network driver that only one node in three has. */
function constrained(nodes: number, tasks: number): Scenario {
  const network = { type: 'Network', name: 'overlay' };
  return {
    ...plain(nodes, tasks),
    name: `${nodes} nodes, a third with the network × ${tasks}`,
    factsOf: (node) => nodeFacts({ plugins: node % 3 === 0 ? [network] : [] }),
    profiles: [profile({ plugins: [network] })],
  };
}

function labelled(nodes: number, tasks: number): Scenario {
  return {
    ...plain(nodes, tasks),
    name: `1 % by label: ${nodes} nodes × ${tasks}`,
    factsOf: (node) => nodeFacts({}, { labels: { disk: node % 100 === 0 ? 'ssd' : 'hdd' } }),
    profiles: [profile({ constraints: ['node.labels.disk==ssd'] })],
  };
}

/**
 * A scenario in which nine of ten nodes are empty, but have slightly less CPU than a task reserves.
 * They rank first, and the difference is too small for the scheduler to skip them as a group, so it
 * must test each one.
 */
function full(nodes: number, tasks: number): Scenario {
  const needed = 450e6;
  const roomy = Math.ceil((tasks / (nodes / 10)) * 1.2) * needed;
  return {
    ...plain(nodes, tasks),
    name: `90 % full: ${nodes} nodes × ${tasks}`,
    factsOf: (node) =>
      nodeFacts({ nanoCpus: node % 10 === 0 ? roomy : 400e6, memoryBytes: 64 * GIB }),
    profiles: [profile({ nanoCpus: needed })],
  };
}

function zones(nodes: number, tasks: number): Scenario {
  return {
    ...plain(nodes, tasks),
    name: `16 zones: ${nodes} nodes × ${tasks}`,
    services: 100,
    factsOf: (node) => nodeFacts({}, { labels: { zone: `zone-${(node * 7) % 16}` } }),
    profiles: [profile({ preferences: ['node.labels.zone'] })],
  };
}

function reservations(nodes: number, tasks: number, shapes: number): Scenario {
  const each = Math.ceil((tasks / nodes) * 1.5);
  return {
    ...plain(nodes, tasks),
    name: `${shapes} shapes: ${nodes} nodes × ${tasks}`,
    services: shapes,
    factsOf: (node) =>
      nodeFacts({
        nanoCpus: each * (1 + (node % 3)) * 1e9,
        memoryBytes: each * (1 + (node % 2)) * GIB,
      }),
    profiles: Array.from({ length: shapes }, (_, i) =>
      profile({ nanoCpus: (1 + ((i * 7) % 100)) * 1e7, memoryBytes: (1 + (i % 97)) * 2 ** 23 }),
    ),
  };
}

function flapping(nodes: number, tasks: number): Scenario {
  return {
    ...plain(nodes, tasks),
    name: `10 % flapping: ${nodes} nodes × ${tasks}`,
    services: 100,
    flapping: { rounds: 10, share: 0.1 },
  };
}

/** Scenarios small enough for the brute-force oracle, which only check that the benchmark works. */
export const TINY: readonly Scenario[] = [
  plain(7, 40, 2),
  constrained(12, 40),
  labelled(200, 20),
  full(20, 20),
  { ...zones(20, 60), services: 3 },
  reservations(10, 40, 9),
  { ...flapping(10, 30), services: 3 },
];

/**
 * Scenarios for a one-minute run: the same kinds as `FULL`, smaller where that affects only the
 * duration.
 */
export const SHORT: readonly Scenario[] = [
  plain(1_000, 100_000, 100),
  plain(1_000, 100_000),
  constrained(5_000, 100_000),
  plain(100_000, 100_000),
  labelled(10_000, 100_000),
  full(10_000, 100_000),
  zones(10_000, 100_000),
  reservations(1_000, 50_000, 1_000),
  flapping(1_000, 100_000),
];

/** All scenarios. Small batches are repeated, so that they take long enough to time. */
export const FULL: readonly Scenario[] = [
  plain(1_000, 100_000, 100),
  plain(1_000, 100_000, 10),
  plain(1_000, 100_000),
  constrained(5_000, 100_000),
  plain(100_000, 100_000, 100),
  plain(100_000, 100_000),
  plain(100_000, 1_000_000),
  labelled(10_000, 100_000),
  full(10_000, 100_000),
  zones(10_000, 100_000),
  reservations(1_000, 100_000, 1_000),
  flapping(1_000, 100_000),
  flapping(10_000, 100_000),
];
