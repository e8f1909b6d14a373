/**
 * A front end and its API under a real leader in virtual time, deployed by the real client library.
 * An image with `crash` in its tag exits after its start. One with `500` makes the front end's route answer 500, and
 * one with `paths` fails only visitors' requests.
 */
import assert from 'node:assert/strict';
import { callerOf } from '../../../src/main/orchestration/dispatcher/testing/calls.ts';
import { releaseClient } from '../../../src/main/runtime/manager/release-client.ts';
import { TokenGate, type TokenGateOptions } from '../../../src/main/runtime/tokens/gate.ts';
import { failedReleases, wayBackAdviser } from '../../../src/main/status/problems/releases.ts';
import { releaseJudge } from '../../../src/main/workloads/releases/judge.ts';
import { lock, unlock } from '../../../src/main/workloads/releases/locks.ts';
import { begin, get, list, update } from '../../../src/main/workloads/releases/service.ts';
import {
  heldServiceIds,
  releaseStack,
} from '../../../src/main/workloads/volumes/backups/held-services.ts';
import { listServiceData } from '../../../src/main/workloads/volumes/node-data/listing.ts';
import { authorOf } from '../../../src/main/cluster/rpc/author.ts';
import { encode } from '../../../src/main/cluster/rpc/calls.ts';
import type { LocalCall } from '../../../src/main/cluster/rpc/local-calls.ts';
import { implement, type Implementation } from '../../../src/main/cluster/rpc/service.ts';
import { statusOf } from '../../../src/main/cluster/rpc/status.ts';
import { StoreError } from '../../../src/main/cluster/store/transaction.ts';
import type { Clock, Cluster } from '../../../src/shared/client/cluster.ts';
import { type DriverOptions, ReleaseDriver } from '../../../src/shared/client/deploy/driver.ts';
import { planDeploy } from '../../../src/shared/client/deploy/plan/plan.ts';
import { outcomeText } from '../../../src/shared/client/releases.ts';
import type { DesiredStack, Plan } from '../../../src/shared/client/deploy/steps.ts';
import { ClientError } from '../../../src/shared/client/errors.ts';
import { FEATURE_NAMES } from '../../../src/shared/model/features.ts';
import { RELEASES } from '../../../src/shared/model/services/releases.ts';
import { millisOf } from '../../../src/shared/model/time.ts';
import { Code, RpcError } from '../../../src/shared/rpc/errors.ts';
import { containerOf, withTask } from '../../../src/shared/spec/edit.ts';
import { readStack } from '../../../src/shared/stack/in-memory.ts';
import type { ListBackupsResponse } from '../../../src/shared/wire/gen/backups.ts';
import {
  ListEntryNodesResponse,
  ListRouteChecksResponse,
} from '../../../src/shared/wire/gen/edge.ts';
import type { Task } from '../../../src/shared/wire/gen/objects.ts';
import { ManagerFeatures } from '../../../src/shared/wire/gen/operations.ts';
import { ServiceConditionList, ServiceCondition } from '../../../src/shared/wire/gen/problems.ts';
import type { ApiToken } from '../../../src/shared/wire/gen/tokens.ts';
import { alone } from '../leader/alone.ts';
import { VolumeCluster } from '../volumes/cluster.ts';
import { EPOCH_MS, World } from '../world.ts';
import { wayBack } from '../../../src/main/workloads/volumes/way-back.ts';
import { reportsOf } from '../../../src/main/workloads/volumes/locate.ts';

const STACK = 'shop';
const ROUTE = { 'x-skein': { routes: [{ host: 'shop.test', port: 80, tls: 'off' }] } };

export const web = (tag: string): object => ({ image: `web:${tag}`, ...ROUTE });
export const api = (tag: string): object => ({
  image: `api:${tag}`,
  restart: 'always',
  expose: [80],
});

export type DeployOptions = Partial<DriverOptions> & {
  readonly author?: string;
  /** Its calls pass the gate. */
  readonly token?: ApiToken;
  readonly prune?: boolean;
  /** May throw to cancel the deploy. */
  readonly onPlan?: (plan: Plan) => void | Promise<void>;
  /** Is given each call that the client has made. True ends the client, without an unlock. */
  readonly endsAfter?: (method: string) => boolean;
};

export const imageOf = ({ spec: { runtime } }: Task): string =>
  runtime?.case === 'container' ? runtime.value.image : '';

export function stackWith(services: object): DesiredStack {
  const text = JSON.stringify({ services, volumes: { data: {}, files: {} } });
  const stack = readStack({ name: STACK, files: { 'compose.yaml': text } });
  // The simulated engines have no network drivers.
  const plain = stack.services.map((spec) =>
    withTask(spec, { networks: spec.task.networks.filter(({ target }) => target === 'host') }),
  );
  return { ...stack, networks: [], services: plain };
}

class ClientEnded extends Error {}

export class Shop {
  readonly world: World;
  readonly nodes: VolumeCluster;
  /** Images that crash although their tag does not say so. */
  readonly broken = new Set<string>();
  /** The releases to which a rollback was advised. */
  readonly advised: number[] = [];
  /** What the route answers, unless a running image's tag has 500. */
  status = 200;
  /** Whether new services have yet to open a port. */
  notListening = false;
  /** The services that the managers list as crashing. */
  readonly listed = new Set<string>();
  /** The code of their problem. */
  listedAs = 'crashing';
  /** Their state. */
  listedState = 'degraded';
  /** What the backup target lists. Without it, reading the target fails the test. */
  target: ListBackupsResponse | undefined;
  readonly #context;
  readonly #services: readonly Implementation[];

  constructor(seed: bigint, nodes = 1) {
    const world = (this.world = new World(seed, undefined, EPOCH_MS));
    const stage = alone(world);
    this.nodes = new VolumeCluster(world, stage, nodes);
    for (const engine of this.nodes.engines) engine.isSkein = true;
    this.nodes.onStart = (engine, container) => {
      if (imageOf(container.task).includes('crash') || this.broken.has(imageOf(container.task)))
        world.after(300, () => engine.crash(container));
    };
    const context = {
      store: stage.store,
      env: world.env(stage.nowMs),
      hasImage: () => true,
      releaseStack,
      reportsOf,
    };
    this.#context = context;
    const managers = [ManagerFeatures.create({ leader: true, features: FEATURE_NAMES })];
    this.#services = [
      ...stage.leader().services,
      implement('Operations', { ListFeatures: () => ({ managers }) }),
      implement('Tokens', { GetSpecApproval: () => ({ isRestricted: false, supersededIds: [] }) }),
      implement('Backups', {
        ListStates: () => ({ states: [], heldServiceIds: stage.store.view(heldServiceIds) }),
      }),
      implement('Mounts', {
        ListServiceData: () => ({ services: stage.store.view(listServiceData), guardedPaths: [] }),
      }),
      implement('Edge', {
        ListRouteChecks: () => this.#checkRoute(),
        ListEntryNodes: () => ListEntryNodesResponse.create(),
      }),
      implement('Problems', { ListServiceConditions: () => this.#conditions() }),
      implement('Releases', {
        ListReleases: ({ stack }) => list(context, stack),
        GetRelease: (request) => get(context, request),
        GetWayBack: (request) =>
          wayBack(
            {
              ...context,
              backupsOf: () => Promise.resolve(this.target ?? assert.fail('there is no target')),
            },
            request,
          ),
        LockStack: (request, { token }) =>
          lock(context, { ...request, author: authorOf({ token }, {}) ?? request.author }),
        UnlockStack: (request) => unlock(context, request),
        BeginRelease: (request) => begin(context, request),
        UpdateRelease: (request) => update(context, request),
      }),
    ];
    stage.leader().jobs = (term) => [
      releaseJudge(term, async () => this.#client(this.#call, term.signal)),
    ];
  }

  /** With a first release that has succeeded. */
  static async open(more: object = {}, seed = 1n, nodes = 1): Promise<Shop> {
    const shop = new Shop(seed, nodes);
    await shop.nodes.open();
    assert.equal(await shop.deploy({ web: web('1'), api: api('1'), ...more }), 'ok');
    return shop;
  }

  /** For ports that every node publishes. */
  async createIngress(): Promise<void> {
    const spec = { annotations: { name: 'ingress' }, ingress: true };
    await this.nodes.during(this.connect().control.CreateNetwork({ spec }));
  }

  /** The images of the containers that run. */
  get running(): string[] {
    return this.#containers.map(({ task }) => imageOf(task)).toSorted();
  }

  get history(): string[] {
    return list(this.#context, STACK)
      .releases.map((release) => outcomeText(release) + (release.checking ? ', checking' : ''))
      .toReversed();
  }

  async problems(): Promise<string[]> {
    const adviser = wayBackAdviser({ call: this.#call, nowMs: this.#context.env.nowMs });
    return (await failedReleases(this.#context, adviser).read()).found.map(({ reason }) => reason);
  }

  image(key: string): string | undefined {
    const service = this.nodes.service(`${STACK}_${key}`);
    return service && containerOf(service.spec).image;
  }

  /** Lets the leader finish. */
  settle(): Promise<void> {
    return this.world.pass(150_000);
  }

  connect(next = this.#call): Cluster {
    return this.#client(next, new AbortController().signal).connect('ana', () => undefined);
  }

  callsOf(token: ApiToken): (call: LocalCall) => Promise<void> {
    const gate = new TokenGate(this.#gateOptions(this.#call));
    return (call) => gate.call(token, call);
  }

  /** Resolves with `ok`, `ended`, or the code and text of the deploy's error. */
  deploy(services: object, options: DeployOptions = {}): Promise<string> {
    return this.nodes.during(this.#deploy(services, options));
  }

  async #deploy(
    services: object,
    { endsAfter, author, token, onPlan, prune = false, ...options }: DeployOptions,
  ): Promise<string> {
    const ended = new AbortController();
    const { signal } = ended;
    const next = token === undefined ? this.#call : this.callsOf(token);
    const cluster = this.connect(async (call) => {
      signal.throwIfAborted();
      await next(call);
      if (!signal.aborted && endsAfter?.(call.path.replace(/.*\//, '')))
        ended.abort(new ClientEnded());
    });
    const { releases } = this.connect(next);
    const request = { stack: STACK, lockId: this.#context.env.newId(), action: 'deploy', author };
    assert.ok((await releases.LockStack(request)).locked, 'the deploy need not wait');
    // `withStackLock` renews in real time.
    const renew = (): void => {
      if (signal.aborted) return;
      void Promise.allSettled([releases.LockStack({ ...request, renew: true })]);
      this.world.after(RELEASES.renewMs, renew);
    };
    renew();
    const desired = stackWith(services);
    const replan = () => planDeploy(cluster, desired, { prune, atomic: options.atomic === true });
    const held = { ...request, signal, confirm: () => Promise.resolve() };
    try {
      const driver = new ReleaseDriver(
        cluster,
        held,
        { timeoutMs: 600_000, ...options },
        { onLeft: ({ number }) => void this.advised.push(number) },
      );
      const plan = await replan();
      await onPlan?.(plan);
      await driver.deploy({ desired, plan, replan });
      return 'ok';
    } catch (error) {
      if (signal.aborted) return 'ended';
      if (!(error instanceof ClientError)) throw error;
      return `${error.code}: ${error.message}`;
    } finally {
      if (!signal.aborted) await releases.UnlockStack(request);
      ended.abort();
    }
  }

  get #containers() {
    return this.nodes.engines.flatMap(({ running }) => running);
  }

  #conditions() {
    const conditions = Array.from(this.listed, (name) =>
      ServiceCondition.create({
        serviceId: this.nodes.service(name)?.id,
        state: this.listedState,
        ready: 1,
        causes: [{ code: this.listedAs }],
      }),
    );
    return ServiceConditionList.create({ conditions });
  }

  #checkRoute(): ListRouteChecksResponse {
    const status = this.running.some((image) => image.includes('500')) ? 500 : this.status;
    const brokenRequests = this.#containers
      .filter(({ task }) => imageOf(task).includes('paths'))
      .map((each) => Math.round(this.#context.env.nowMs() - millisOf(each.status.timestamp)))
      .map((firstAgeMs) => {
        const confirmed = firstAgeMs >= 10_000;
        return { method: 'GET', path: '/api/cart', status: 500, firstAgeMs, confirmed };
      });
    const checks = [{ route: 'shop.test', status }];
    return ListRouteChecksResponse.create({
      checks,
      brokenRequests,
      notListening: this.notListening,
    });
  }

  #client(next: (call: LocalCall) => Promise<void>, signal: AbortSignal) {
    const { env } = this.#context;
    const clock: Clock = {
      nowMs: env.nowMs,
      sleep: (ms, stop) =>
        new Promise((resolve, reject) => {
          stop?.throwIfAborted();
          const onAbort = (): void => reject(stop?.reason);
          stop?.addEventListener('abort', onAbort);
          this.world.after(ms, () => {
            stop?.removeEventListener('abort', onAbort);
            resolve();
          });
        }),
    };
    return releaseClient(this.#gateOptions(next), signal, clock);
  }

  #gateOptions(next: (call: LocalCall) => Promise<void>): TokenGateOptions {
    const { store, env } = this.#context;
    return { store, nowMs: env.nowMs, confirmRead: () => Promise.resolve(), next };
  }

  readonly #call = async (call: LocalCall): Promise<void> => {
    const { path, request, metadata, signal, write, token } = call;
    const header = (name: string): string[] =>
      [...metadata].flatMap(([key, value]) => (key === name ? value : []));
    const bound = this.#services
      .flatMap(({ methods }) => methods)
      .find(({ method }) => method.path === path);
    if (bound === undefined) throw new RpcError(Code.UNIMPLEMENTED, path);
    const { method, handler } = bound;
    try {
      const response = await handler(
        method.request.decode(request),
        { ...callerOf('m1'), token },
        {
          signal,
          header,
        },
      );
      await write(encode(method, response));
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      const { code, text } = statusOf(error);
      throw new RpcError(code, text);
    }
  };
}
