/**
 * Records a scenario as a script of messages, with the reference scheduler's decisions, and replays
 * it.
 */
import assert from 'node:assert/strict';
import { Numbers } from '../../src/main/orchestration/leader/mirror/numbers.ts';
import { settle, type Change, type PlacementAlgorithm } from './algorithm.ts';
import { PlainHeap } from './plain-heap.ts';
import type { Grouping, Scenario } from './scenarios.ts';

export type Script = {
  /**
   * The untimed setup: nodes, profiles, and some tasks of each profile to warm the scheduler's
   * caches.
   */
  readonly before: readonly (readonly Change[])[];
  /**
   * The timed batches of messages. Each is followed by scheduling passes until no more tasks can be
   * placed.
   */
  readonly parts: readonly (readonly Change[])[];
  /**
   * The reference scheduler's decisions for the timed batches, in order: `tasks[i]` goes to
   * `nodes[i]`.
   */
  readonly tasks: Int32Array;
  readonly nodes: Int32Array;
};

/** Records a scenario as a script. */
export function write(scenario: Scenario, grouping: Grouping): Script {
  const writer = new Writer(scenario, grouping);
  return writer.script();
}

/** Applies the script's untimed setup to a scheduler, and returns that scheduler. */
export function begin<Algorithm extends PlacementAlgorithm>(
  engine: Algorithm,
  script: Script,
): Algorithm {
  for (const part of script.before) {
    for (const message of part) engine.apply(message);
    settle(engine);
  }
  return engine;
}

/** Replays the timed batches. @returns how many decisions were made */
export function play(engine: PlacementAlgorithm, { parts }: Script): number {
  let decisions = 0;
  for (const part of parts) {
    for (const message of part) engine.apply(message);
    decisions += settle(engine);
  }
  return decisions;
}

/** Replays the timed batches, and asserts that every decision equals the reference scheduler's. */
export function check(engine: PlacementAlgorithm, script: Script, name: string): void {
  let at = 0;
  const receive = (tasks: Int32Array, nodes: Int32Array): void => {
    for (const [i, task] of tasks.entries()) {
      const [wantedTask, wantedNode] = [script.tasks[at + i], script.nodes[at + i]];
      assert.ok(
        task === wantedTask && nodes[i] === wantedNode,
        `${name}: decision ${at + i} is task ${task} to node ${nodes[i]}, ` +
          `the plain heap's is task ${wantedTask} to node ${wantedNode}`,
      );
    }
    at += tasks.length;
  };
  for (const part of script.parts) {
    for (const message of part) engine.apply(message);
    settle(engine, receive);
  }
  assert.equal(at, script.tasks.length, `${name}: not all was decided`);
}

class Writer {
  readonly #scenario: Scenario;
  readonly #grouping: Grouping;
  readonly #heap = new PlainHeap();
  readonly #nodeOf = new Map<number, number>();
  /** For services with one task: the number under which the scheduler knows its spec (*shape*). */
  readonly #shapeOf = new Map<number, number>();
  /**
   * Allocates numbers as the main thread does: a released number is reused after the next
   * scheduling pass.
   */
  readonly #taskNumbers = new Numbers();
  readonly #shapeNumbers = new Numbers();
  #turn = 0;
  readonly #before: Change[][] = [];
  readonly #parts: Change[][] = [];
  readonly #tasks: number[] = [];
  readonly #nodes: number[] = [];
  #part: Change[] = [];

  constructor(scenario: Scenario, grouping: Grouping) {
    this.#scenario = scenario;
    this.#grouping = grouping;
  }

  script(): Script {
    const { nodes, factsOf, profiles, tasks, turns, flapping } = this.#scenario;
    this.#begin(this.#before);
    for (let node = 0; node < nodes; node++) this.#emit({ t: 'node', node, facts: factsOf(node) });
    for (const [profile, facts] of profiles.entries()) this.#emit({ t: 'profile', profile, facts });
    const known = this.#newShapes(profiles.length, (i) => i);
    // Warm up with one task of each profile, then with two more, since spread preferences apply
    // only from the second task on.
    this.#emit({ t: 'place', tasks: this.#newTasks(known.length), shapes: known });
    settle(this.#heap);
    this.#begin(this.#before);
    for (let i = 0; i < 2; i++) {
      this.#emit({ t: 'place', tasks: this.#newTasks(known.length), shapes: known });
    }
    settle(this.#heap);
    const services = this.#services();
    for (let turn = 0; turn < turns; turn++) {
      this.#begin(this.#parts);
      this.#place(tasks / turns, services);
      this.#settle();
    }
    for (let round = 0; round < (flapping?.rounds ?? 0); round++) this.#flap(round, services);
    const decided = { tasks: Int32Array.from(this.#tasks), nodes: Int32Array.from(this.#nodes) };
    return { before: this.#before, parts: this.#parts, ...decided };
  }

  #begin(parts: Change[][]): void {
    this.#part = [];
    parts.push(this.#part);
  }

  #emit(message: Change): void {
    this.#part.push(message);
    this.#heap.apply(message);
  }

  #settle(): void {
    const turn = this.#turn++;
    this.#taskNumbers.passed(turn);
    this.#shapeNumbers.passed(turn);
    settle(this.#heap, (tasks, nodes) => {
      for (const [i, task] of tasks.entries()) {
        this.#tasks.push(task);
        this.#nodes.push(nodes[i] ?? -1);
        this.#nodeOf.set(task, nodes[i] ?? -1);
      }
    });
  }

  #newTasks(count: number): Int32Array {
    return Int32Array.from({ length: count }, () => this.#taskNumbers.take());
  }

  #newShapes(count: number, profileOf: (index: number) => number): Int32Array {
    const shapes = Int32Array.from({ length: count }, () => this.#shapeNumbers.take());
    const profiles = Int32Array.from({ length: count }, (_, i) => profileOf(i));
    this.#emit({ t: 'shapes', shapes, services: shapes, profiles });
    return shapes;
  }

  /** Creates the services that the tasks belong to; none if each task is its own service. */
  #services(): Int32Array {
    const { services, profiles } = this.#scenario;
    if (this.#grouping === 'alone') return new Int32Array(0);
    return this.#newShapes(services, (i) => i % profiles.length);
  }

  #place(count: number, services: Int32Array): void {
    const { profiles } = this.#scenario;
    const shapes =
      services.length === 0
        ? this.#newShapes(count, (i) => i % profiles.length)
        : Int32Array.from({ length: count }, (_, i) => services[i % services.length] ?? 0);
    const tasks = this.#newTasks(count);
    if (services.length === 0) tasks.forEach((task, i) => this.#shapeOf.set(task, shapes[i] ?? 0));
    this.#emit({ t: 'place', tasks, shapes });
  }

  /** Deletes these tasks, and the shapes that only they used. */
  #lose(tasks: readonly number[]): void {
    const shapes: number[] = [];
    for (const task of tasks) {
      this.#nodeOf.delete(task);
      this.#taskNumbers.release(task, this.#turn);
      const shape = this.#shapeOf.get(task);
      if (shape === undefined) continue;
      this.#shapeOf.delete(task);
      this.#shapeNumbers.release(shape, this.#turn);
      shapes.push(shape);
    }
    this.#emit({ t: 'gone', tasks: Int32Array.from(tasks) });
    if (shapes.length > 0) this.#emit({ t: 'shapesGone', shapes: Int32Array.from(shapes) });
  }

  #flap(round: number, services: Int32Array): void {
    const { nodes, flapping, factsOf } = this.#scenario;
    const share = Math.round(nodes * (flapping?.share ?? 0));
    const down = (of: number): number[] =>
      Array.from({ length: share }, (_, i) => (of * share + i) % nodes);
    this.#begin(this.#parts);
    const gone = new Set(down(round));
    for (const node of round === 0 ? [] : down(round - 1)) {
      this.#emit({ t: 'node', node, facts: factsOf(node) });
    }
    for (const node of gone) {
      this.#emit({ t: 'node', node, facts: { ...factsOf(node), available: false } });
    }
    const lost = [...this.#nodeOf].filter(([, node]) => gone.has(node)).map(([task]) => task);
    this.#lose(lost);
    this.#place(lost.length, services);
    this.#settle();
  }
}
