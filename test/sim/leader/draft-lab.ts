/** For tests of early placement: the real controllers and cores, in virtual time. */
import assert from 'node:assert/strict';
import { Allocation } from '../../../src/main/orchestration/leader/allocation/allocation.ts';
import { Placement } from '../../../src/main/orchestration/leader/placement/placement.ts';
import { DRAFTS } from '../../../src/main/orchestration/leader/services/early-placement.ts';
import { Services } from '../../../src/main/orchestration/leader/services/services.ts';
import type { NodeCalls } from '../../../src/main/orchestration/leader/services/slots.ts';
import { LeaderLab } from '../../../src/main/orchestration/leader/testing/lab.ts';
import {
  Cluster,
  Network,
  Node,
  Service,
  type Task,
} from '../../../src/shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import { NodeStatusState, type TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { checkAddresses } from './addresses.ts';
import { type Breakable, openAllocator, openPlacement, type Thread } from './cores.ts';
import { createSharedObjects } from './stock.ts';

export const NODES = ['n1', 'n2', 'n3'];
export const GPU = {
  resource: { case: 'discreteResourceSpec', value: { kind: 'gpu', value: 1 } },
} as const;
export const WIDE = { networks: [{ target: 'wide' }] };
export const ONE_CPU = { resources: { reservations: { nanoCpus: 1e9 } } };

type TaskInit = NonNullable<Init<ServiceSpec>['task']>;

/** Three nodes with two CPUs each. */
export class Lab extends LeaderLab {
  readonly threads = new Map<Thread, Breakable>();
  /** Every task as it was created. */
  readonly created: Task[] = [];
  placement: Placement | undefined;
  allocation: Allocation | undefined;
  #calls: NodeCalls | undefined;
  #limits = DRAFTS;

  static async start(isEarly = true, calls?: NodeCalls, limits = DRAFTS): Promise<Lab> {
    const lab = new Lab();
    lab.store.watch(({ changes }) => {
      for (const { kind, action, object } of changes)
        if (kind === 'task' && action === 'create') lab.created.push(object.toTask());
      lab.store.view(checkAddresses);
    });
    await lab.write((tx) => {
      tx.clusters.create(Cluster.create({ id: 'cluster' }));
      createSharedObjects(tx);
      const spec = { annotations: { name: 'local' }, driverConfig: { name: 'bridge' } };
      tx.networks.create(Network.create({ id: 'local', spec }));
      const description = { resources: { nanoCpus: 2e9, generic: [GPU] } };
      const status = { state: NodeStatusState.READY };
      for (const id of NODES) tx.nodes.create(Node.create({ id, status, description }));
    });
    lab.#calls = calls;
    lab.#limits = limits;
    await lab.elect(isEarly);
    return lab;
  }

  /** Starts a new term, with or without early placement. */
  async elect(isEarly: boolean): Promise<void> {
    this.lead((leading) => {
      const allocation = (this.allocation = new Allocation(
        leading,
        openAllocator(this, this.threads),
      ));
      const placement = (this.placement = new Placement(
        leading,
        openPlacement(this, this.threads),
      ));
      const early = isEarly
        ? { placement, allocation: allocation.drafts, limits: this.#limits }
        : undefined;
      return [new Services(leading, this.#calls, early), allocation, placement];
    });
    await this.open();
    await this.pass(100);
  }

  async service(
    id: string,
    replicas: number,
    task: TaskInit,
    endpoint?: Init<ServiceSpec>['endpoint'],
  ): Promise<void> {
    const mode = { case: 'replicated', value: { replicas: BigInt(replicas) } } as const;
    const runtime = { case: 'container', value: { image: 'web' } } as const;
    const spec = { annotations: { name: id }, mode, task: { runtime, ...task }, endpoint };
    await this.write((tx) =>
      tx.services.create(Service.create({ id, spec, specVersion: { index: 1 } })),
    );
  }

  tasks(serviceId: string): Task[] {
    const tasks = this.store.view((view) =>
      view.tasks.byService(serviceId).map((row) => row.toTask()),
    );
    return tasks.toSorted((a, b) => a.slot - b.slot);
  }

  /** The states in which the service's tasks were created. */
  createdAs(serviceId: string): TaskState[] {
    return this.created
      .filter((task) => task.serviceId === serviceId)
      .map(({ status }) => status.state);
  }

  /** No thread holds anything for a task that does not exist. */
  assertNoLeak(): void {
    const ids = [this.placement, this.allocation].flatMap((each) => each?.mirroredIds() ?? []);
    assert.deepEqual(
      this.store.view((view) => ids.filter((id) => view.tasks.get(id) === undefined)),
      [],
    );
  }
}

export const times = <T>(count: number, value: T): T[] =>
  Array.from({ length: count }, () => value);
