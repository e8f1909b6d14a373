/** The simulations' leader with the feeds and the listings, called by path, all in virtual time. */
import assert from 'node:assert/strict';
import { REAL_TURNS } from '../../../src/main/base/kit/turns.ts';
import { implement, type Implementation } from '../../../src/main/cluster/rpc/service.ts';
import { silentLog } from '../../../src/main/log.ts';
import { EdgeService } from '../../../src/main/network/https/edge-service.ts';
import { readEdgeSupply } from '../../../src/main/network/https/supply.ts';
import { MeshService } from '../../../src/main/network/mesh/service.ts';
import { callerOf } from '../../../src/main/orchestration/dispatcher/testing/calls.ts';
import { startTracker } from '../../../src/main/status/problems/sources.ts';
import type { ProblemTracker } from '../../../src/main/status/problems/tracker.ts';
import { clusterOverCalls } from '../../../src/shared/client/over-calls.ts';
import { Code, RpcError } from '../../../src/shared/rpc/errors.ts';
import { Encoded } from '../../../src/shared/rpc/service.ts';
import { alone } from '../leader/alone.ts';
import type { World } from '../world.ts';
import { add, type Work } from './counts.ts';

export type Call = {
  readonly nodeId: string;
  readonly path: string;
  readonly request: Uint8Array;
  readonly signal: AbortSignal;
  readonly onResponse: (bytes: Uint8Array) => void;
};

const NO_LINKS = { client: () => assert.fail('no node has a link'), askAll: () => assert.fail() };

export class Manager {
  /** The messages and bytes of each method, in both directions. */
  readonly traffic: Work = new Map();
  readonly stage;
  readonly #world: World;
  readonly #mesh: MeshService;
  readonly #edge: EdgeService;
  readonly #methods: ReadonlyMap<string, Implementation['methods'][number]>;
  #tracker: ProblemTracker | undefined;

  readonly client = clusterOverCalls(
    { call: (path, request) => this.#responses(path, request) },
    { nowMs: () => this.stage.nowMs(), sleep: (ms) => this.#world.pause(ms) },
  );

  constructor(world: World) {
    this.#world = world;
    const { store, nowMs, leader } = (this.stage = alone(world));
    this.#mesh = new MeshService(store);
    this.#edge = new EdgeService(store, (view) => readEdgeSupply(view, nowMs()), NO_LINKS);
    const implementations = [
      ...leader().services,
      ...leader().nodeServices,
      leader().acceptVolumeReports().nodes.implementation,
      this.#mesh.implementation,
      this.#edge.implementation,
      implement('Problems', {
        ListProblems: ({ stack }) => this.#problems().list(stack),
        ListServiceConditions: (request) => this.#problems().conditions(request),
      }),
    ];
    const methods = implementations.flatMap((each) => each.methods);
    this.#methods = new Map(methods.map((each) => [each.method.path, each]));
  }

  /** Begins a new term, which ends all streams. */
  async lead(): Promise<void> {
    this.stop();
    this.stage.begin();
    await this.#world.pass(1000);
    this.#mesh.start();
    this.#edge.start();
  }

  stop(): void {
    this.#tracker?.[Symbol.dispose]();
    this.#tracker = undefined;
    this.#mesh.stop();
    this.#edge.stop();
    this.stage.end();
  }

  async call({ nodeId, path, request, signal, onResponse }: Call): Promise<void> {
    const found = this.#methods.get(path);
    if (found === undefined) throw new RpcError(Code.UNIMPLEMENTED, path);
    const { method, handler } = found;
    const count = ({ length }: Uint8Array): void => {
      add(this.traffic, `${path} messages`, 1);
      add(this.traffic, `${path} bytes`, length);
    };
    const write = async (message: unknown): Promise<void> => {
      const bytes = message instanceof Encoded ? message.bytes : method.response.encode(message);
      count(bytes);
      onResponse(bytes);
    };
    count(request);
    const answer = await handler(method.request.decode(request), callerOf(nodeId), {
      signal,
      write,
    });
    if (!method.responseStream) await write(answer);
  }

  async *#responses(path: string, request: Uint8Array): AsyncGenerator<Uint8Array> {
    const responses: Uint8Array[] = [];
    const { signal } = new AbortController();
    await this.call({ nodeId: 'm1', path, request, signal, onResponse: (r) => responses.push(r) });
    yield* responses;
  }

  #problems(): ProblemTracker {
    const { store, nowMs } = this.stage;
    return (this.#tracker ??= startTracker({
      store,
      clusterId: 'cluster',
      security: { identity: { nodeId: 'm1' } },
      nowMs,
      wallMs: nowMs,
      turns: REAL_TURNS,
      log: silentLog,
      confirmRead: () => Promise.resolve(),
      call: async ({ path, request, write }) => {
        for await (const bytes of this.#responses(path, request)) await write(bytes);
      },
      mixedImages: () => Promise.resolve([]),
      responseSamples: () => Promise.resolve([]),
      hosts: () => Promise.resolve(new Map()),
    }));
  }
}
