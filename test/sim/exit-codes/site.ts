/** A real leader with three simulated nodes and one service, whose new tasks can be given a fault. */
import assert from 'node:assert/strict';
import { memoryProblems } from '../../../src/main/cli/testing/problems.ts';
import { implement } from '../../../src/main/cluster/rpc/service.ts';
import { BrokenRoutes } from '../../../src/main/network/https/core/broken-routes.ts';
import { routesOf } from '../../../src/shared/model/routes/http-routes.ts';
import { UNLIKE_OLD_TASK, workingPortsOf } from '../../../src/shared/model/services/succession.ts';
import { ListCertificatesResponse } from '../../../src/shared/wire/gen/certificates.ts';
import {
  ListEntryNodesResponse,
  ListRouteChecksResponse,
} from '../../../src/shared/wire/gen/edge.ts';
import { Network, type Task } from '../../../src/shared/wire/gen/objects.ts';
import { StatusResponse } from '../../../src/shared/wire/gen/operations.ts';
import { InspectPortsResponse } from '../../../src/shared/wire/gen/routes.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import { alone } from '../leader/alone.ts';
import { VolumeCluster } from '../volumes/cluster.ts';
import type { Container, SimulatedEngine } from '../volumes/engine.ts';
import { JobRunner } from '../volumes/job-runner.ts';
import { BackupTarget, createTarget } from '../volumes/life/backups.ts';
import { Manager } from '../volumes/life/manager.ts';
import { Writes } from '../volumes/life/writes.ts';
import { EPOCH_MS, World } from '../world.ts';
import { type Line, Shell } from './shell.ts';

export const SERVICE = 'shop_web';
export const VOLUME = 'shop_data';

export const FAULTS = ['none', 'crashes', 'has no image', 'answers 500'] as const;
export type Fault = (typeof FAULTS)[number];

export type Shape = {
  readonly replicas: number;
  readonly order: 'start-first' | 'stop-first' | undefined;
  readonly hasHealthCheck: boolean;
  readonly hasVolume: boolean;
  readonly hasRoute: boolean;
  /** Within the shortest time for which a command watches a new task. */
  readonly crashesAfterMs: number;
};

const START_TIMEOUT_MS = 10_000;
const STILL_FAILS = `start timeout: port 80 still answers 500, ${UNLIKE_OLD_TASK}`;
const NO_IMAGE = 'failed to pull the image: the registry does not answer';

function composeFile(shape: Shape, tag: string): string {
  const { replicas, order, hasHealthCheck, hasVolume, hasRoute } = shape;
  const web = {
    image: `web:${tag}`,
    restart: 'always',
    deploy: { replicas, ...(order && { update_config: { order } }) },
    ...(hasHealthCheck && { healthcheck: { test: ['CMD', 'true'] } }),
    ...(hasVolume && { volumes: ['data:/data'] }),
    ...(hasRoute && { 'x-skein': { routes: [{ host: 'shop.test', port: 80, tls: 'off' }] } }),
  };
  return JSON.stringify({ services: { web }, ...(hasVolume && { volumes: { data: {} } }) });
}

export class Site implements Disposable {
  readonly world: World;
  readonly cluster: VolumeCluster;
  readonly shell: Shell;
  readonly shape: Shape;
  readonly runners = new Map<string, JobRunner>();
  /** Of the tasks that start from now on. */
  fault: Fault = 'none';
  /** How often a node has begun a task, or has asked for its image. */
  attempts = 0;
  readonly #manager: Manager;
  readonly #problems;
  readonly #brokenRoutes: BrokenRoutes;
  /** The IDs of the tasks that answer 500. */
  readonly #failing = new Set<string>();

  constructor(seed: number, shape: Shape) {
    this.shape = shape;
    const world = (this.world = new World(BigInt(seed), undefined, EPOCH_MS));
    const cluster = (this.cluster = new VolumeCluster(world, alone(world), 3));
    const { nowMs, turns } = world.time;
    this.#brokenRoutes = new BrokenRoutes(nowMs);
    cluster.stage.leader().answers = {
      hasBrokenRoute: this.#brokenRoutes.has,
      inspectPorts: (_, { taskId, pages }) => {
        const ports = shape.hasRoute ? [80] : [];
        const workingPorts = this.#failing.has(taskId) ? [] : pages.map(({ port }) => port);
        return Promise.resolve(InspectPortsResponse.create({ ports, workingPorts }));
      },
    };
    this.#problems = memoryProblems(cluster.stage.store, {}, { nowMs, wallMs: nowMs, turns });
    this.#manager = new Manager(cluster, new BackupTarget(cluster, new Writes()), [
      ...this.#problems.services,
      implement('Edge', {
        ListRouteChecks: ({ serviceId }) => this.#checkRoute(serviceId),
        ListEntryNodes: () => ListEntryNodesResponse.create(),
      }),
      implement('Certificates', { ListCertificates: () => ListCertificatesResponse.create() }),
      implement('Operations', { Status: () => StatusResponse.create() }),
    ]);
    this.shell = new Shell(world, this.#manager.client);
    const pullError = (): string | undefined => {
      this.attempts += 1;
      return this.fault === 'has no image' ? NO_IMAGE : undefined;
    };
    for (const engine of cluster.engines) {
      const runner = new JobRunner(cluster, engine, this.runners);
      this.runners.set(engine.id, runner);
      runner.pullError = pullError;
      engine.rejectionOf = () => pullError() ?? '';
      engine.staysStarting = (task) =>
        (shape.hasHealthCheck && this.fault === 'crashes') || this.#isHeldBack(task);
      engine.isSkein = true;
      engine.plugins = [{ type: 'Network', name: 'overlay' }];
      engine.stopMs = 500;
    }
    cluster.onStart = (engine, container) => this.#start(engine, container);
  }

  async open(): Promise<void> {
    const { cluster } = this;
    await cluster.open();
    await this.#manager.load();
    await cluster.write(createTarget);
    const spec = { annotations: { name: 'ingress' }, ingress: true };
    await cluster.write((tx) => void tx.networks.create(Network.create({ id: 'ingress', spec })));
    for (const runner of this.runners.values()) runner.start();
  }

  /** The arguments of a deploy of this version. */
  release(tag: string): string[] {
    const file = this.shell.write('compose.yaml', composeFile(this.shape, tag));
    return ['-c', file, '--resolve-image=never', '--yes', 'shop'];
  }

  /** For a command that prepares a case. */
  async must(...line: Line): Promise<void> {
    const { exitCode, output } = await this.shell.run(line);
    assert.equal(exitCode, 0, `skein ${line.join(' ')} fails:\n${output}`);
  }

  /** The node of a running task, or else of the volume. */
  get busyNode(): string {
    const [engine] = this.cluster.runsOn(SERVICE);
    return engine?.id ?? this.cluster.records(VOLUME)[0]?.home?.nodeId ?? assert.fail('no node');
  }

  get running(): Container[] {
    return this.cluster.engines.flatMap(({ running }) => running);
  }

  /** The containers that get requests. */
  get ready(): Container[] {
    return this.running.filter(
      ({ task, status }) =>
        status.state === TaskState.RUNNING && task.desiredState === TaskState.RUNNING,
    );
  }

  get answering(): Container[] {
    return this.ready.filter(({ task }) => !this.#failing.has(task.id));
  }

  /** How many tasks have ever answered 500. */
  get faulty(): number {
    return this.#failing.size;
  }

  /** The tasks that run now answer 500 until they are replaced. */
  breakRunningTasks(): void {
    for (const { task } of this.running) this.#failing.add(task.id);
  }

  /** As a node does, it gives a moved task no requests while its route fails. */
  #isHeldBack({ id, annotations }: Task): boolean {
    return this.#failing.has(id) && workingPortsOf(annotations.labels).length > 0;
  }

  #start(engine: SimulatedEngine, container: Container): void {
    if (this.fault === 'answers 500') this.#failing.add(container.task.id);
    if (this.#isHeldBack(container.task))
      this.world.after(START_TIMEOUT_MS, () => {
        if (container.isRunning) engine.crash(container, STILL_FAILS);
      });
    if (this.fault !== 'crashes') return;
    this.world.after(this.shape.crashesAfterMs, () => {
      if (container.isRunning) engine.crash(container, 'task: non-zero exit (1)');
    });
  }

  /** As an entry node, it asks each task and reports the worst response (EDG61). */
  #checkRoute(serviceId: string): ListRouteChecksResponse {
    const { ready, answering } = this;
    const response =
      ready.length === 0
        ? { status: 503, error: 'no task is ready' }
        : { status: answering.length === ready.length ? 200 : 500 };
    const routes = routesOf(this.cluster.service(SERVICE)?.spec.annotations.labels ?? {});
    const checks = routes.map(({ host }) => ({ route: host, ...response }));
    const checked = ListRouteChecksResponse.create({ checks, node: 'n1' });
    this.cluster.stage.store.view((view) =>
      this.#brokenRoutes.note(view, serviceId, checked.checks),
    );
    return checked;
  }

  [Symbol.dispose](): void {
    this.#problems.stop();
    this.#manager.close();
    this.shell[Symbol.dispose]();
  }
}
