/** Follows `skein problems` through the shop's faults. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { watchProblems } from '../../../src/shared/client/monitoring/problems.ts';
import type { Problem } from '../../../src/shared/wire/gen/problems.ts';
import { type Hosts, WAIT_MS } from '../hosts.ts';
import { until } from '../until.ts';

/** `CODE NAME: REASON`, and the nodes that it is due to. */
type Line = string;

/** After a second crash within an hour, these last for a while after a task runs again. */
const FAILURES = new Set(['crashing', 'unhealthy']);

export class ProblemLog implements AsyncDisposable {
  readonly #hosts: Hosts;
  readonly #t: TestContext;
  readonly #stop = new AbortController();
  readonly #watching: Promise<void>;
  #names = new Map<string, string>();
  #current: readonly Problem[] = [];
  /** Of the running step: each problem that was listed. */
  #seen = new Map<Line, Problem>();
  /** The keys of expected problems that have not disappeared since. */
  readonly #unresolved = new Set<string>();
  #failure: unknown;

  constructor(t: TestContext, hosts: Hosts) {
    this.#t = t;
    this.#hosts = hosts;
    this.#watching = this.#watch().catch((error: unknown) => void (this.#failure = error));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#watching;
  }

  async #watch(): Promise<void> {
    const { client } = this.#hosts.swarm;
    const { nodes } = await client.control.ListNodes({});
    this.#names = new Map(nodes.map(({ id, description }) => [id, description?.hostname ?? id]));
    for await (const { problems } of watchProblems(client, { signal: this.#stop.signal })) {
      // The test does not control how full its machine's disk is.
      this.#current = problems.filter(({ code }) => code !== 'disk-low');
      const keys = new Set(this.#current.map(({ key }) => key));
      for (const key of this.#unresolved.difference(keys)) this.#unresolved.delete(key);
      for (const problem of this.#current) this.#seen.set(this.#lineOf(problem), problem);
    }
  }

  #lineOf({ code, name, reason, downNodeIds }: Problem): Line {
    const nodes = downNodeIds.map((id) => this.#names.get(id) ?? id);
    return `${code} ${name}: ${reason}${nodes.length === 0 ? '' : ` [due to ${nodes.toSorted().join(', ')}]`}`;
  }

  #until(what: string, check: () => void): Promise<unknown> {
    return until(what, WAIT_MS, () => {
      assert.ifError(this.#failure);
      check();
      return true;
    });
  }

  /** Resolves once each pattern has matched a problem of the running step. */
  shows(...patterns: readonly RegExp[]): Promise<unknown> {
    return this.#until('problems shows the fault', () => {
      const lines = [...this.#seen.keys()].join('\n');
      for (const pattern of patterns) assert.match(lines, pattern);
    });
  }

  /** Wraps an action that causes a fault and repairs it. Its problems must appear, and disappear again. */
  expect(patterns: readonly RegExp[], action: () => Promise<void>): () => Promise<void> {
    return async () => {
      this.#seen = new Map();
      const inherited = new Set(this.#current.map(({ key }) => key));
      await action();
      await this.shows(...patterns);
      await this.#until('the problems have disappeared', () => {
        const left = this.#current.filter(({ code }) => !FAILURES.has(code));
        assert.deepEqual(
          left.map((each) => this.#lineOf(each)),
          [],
        );
      });
      const opened = [...this.#seen].filter(([, { key }]) => !inherited.has(key));
      for (const [line] of opened) this.#t.diagnostic(`problem: ${line}`);
      if (patterns.length === 0)
        assert.deepEqual(
          opened.map(([line]) => line),
          [],
        );
      for (const problem of this.#current) {
        const line = this.#lineOf(problem);
        if (patterns.some((each) => each.test(line))) this.#unresolved.add(problem.key);
      }
    };
  }

  /** Wraps an action that must cause no problem. */
  none(action: () => Promise<void>): () => Promise<void> {
    return this.expect([], action);
  }

  /** Resolves when the expected crashes have disappeared too. */
  allResolved(): Promise<unknown> {
    return this.#until('the crashes have disappeared', () =>
      assert.deepEqual([...this.#unresolved], []),
    );
  }
}
