/** Whoever works with the cluster: through the calls that every client has. */
import assert from 'node:assert/strict';
import { hasEnded, isWanted } from '../../../src/shared/model/states.ts';
import type { Service } from '../../../src/shared/wire/gen/objects.ts';
import { UpdateServiceRequestRollback } from '../../../src/shared/wire/gen/control.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { RpcError } from '../../../src/shared/rpc/errors.ts';
import type { View } from '../../../src/main/cluster/store/view.ts';
import { StoreError } from '../../../src/main/cluster/store/transaction.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import { needing } from '../stop-order.ts';
import type { World } from '../world.ts';
import type { SimulatedLeader } from './leader.ts';
import { type Choices, nameIn } from './choices.ts';
import { isAlive } from './model.ts';
import { calmSpec, type Mode, modeOf, randomSlots, randomSpec, REPLICAS_MAX } from './specs.ts';
import type { Stage } from './stage.ts';

const SERVICES_MAX = 6;
const CPU = 1e9;
const CALM_TRIES = 10;
const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;

export type OperatorOptions = {
  readonly stage: Stage;
  readonly random: Choices;
  readonly world: World;
};

export class Operator {
  readonly #stage: Stage;
  readonly #random: Choices;
  readonly #world: World;
  #names = 0;
  /** The share of specs that get `rebalance: auto`. */
  autoPercent = 0;
  /** Whether a random spec depends on an older service that runs. */
  hasDependencies = false;

  constructor({ stage, random, world }: OperatorOptions) {
    this.#stage = stage;
    this.#random = random;
    this.#world = world;
  }

  /** Does something. What the leader does not take is not done. */
  async act(): Promise<void> {
    const random = this.#random;
    const service = this.#services.length === 0 ? undefined : random.pick(this.#services);
    if (service === undefined || (random.chance(20) && this.#services.length < SERVICES_MAX)) {
      return await this.#create();
    }
    const acts = [
      () =>
        this.#update(service, this.#randomSpec(service.spec.annotations.name, modeCase(service))),
      () =>
        this.#update(service, this.#randomSpec(service.spec.annotations.name, modeCase(service))),
      () => this.#scale(service),
      () => this.rollBack(service),
      () =>
        this.setNode(
          random.pick([ACTIVE, ACTIVE, PAUSE, DRAIN]),
          random.pick(['ssd', 'ssd', 'hdd']),
        ),
      () => this.#removeTask(),
      () => (random.chance(30) ? this.#remove(service) : this.#scale(service)),
    ];
    await random.pick(acts)();
  }

  /** Begins to create a replicated service, or to scale one up. Returns its name. */
  grow(random: Choices, run: (work: Promise<void>) => void): string {
    const replicated = this.#services.filter((each) => modeCase(each) === 'replicated');
    const isFull = this.#services.length >= SERVICES_MAX;
    if (replicated.length > 0 && (isFull || random.chance(50))) {
      const service = random.pick(replicated);
      run(this.#scale(service, REPLICAS_MAX));
      return service.spec.annotations.name;
    }
    const name = `s${(this.#names += 1)}`;
    if (!isFull) run(this.#createWith(randomSpec(random, name, 'replicated'), 'replicated'));
    return name;
  }

  async changeNode(random: Choices): Promise<void> {
    await this.setNode(random.pick([ACTIVE, PAUSE, DRAIN]), 'hdd', random.pick(this.#nodes));
  }

  async changeService(random: Choices, name: string): Promise<void> {
    const service = this.#services.find(({ spec }) => spec.annotations.name === name);
    if (service === undefined) return;
    await (random.chance(50) ? this.#remove(service) : this.#scale(service, randomSlots(random)));
  }

  /** Wants only what can be, so that the cluster can come to rest. */
  async calm(): Promise<void> {
    for (const id of this.#nodes) await this.setNode(ACTIVE, 'ssd', id);
    for (const { id, spec } of this.#services) {
      const isSpread = this.#stage.store.head((view) => isSpreadOut(view, id));
      const { name } = spec.annotations;
      const calm = calmSpec(this.#random, { name, mode: modeCase({ spec }), isSpread });
      // The leader may write the service in between.
      for (let tries = 1; !(await this.#update(this.#service(id), calm)); tries += 1) {
        assert.ok(tries < CALM_TRIES, 'the leader takes no spec');
        await this.#world.pause(10);
      }
    }
  }

  /** Has all tasks of a node go elsewhere, and gives it back; then it stands aside while others are updated. */
  async disturb(): Promise<void> {
    const nodeId = this.#random.pick(this.#nodes);
    await this.setNode(DRAIN, 'ssd', nodeId);
    await this.#world.pause(5000);
    this.#stage.store.view((view) => {
      if (view.nodes.get(nodeId)?.spec.availability !== DRAIN) return;
      const kept = view.tasks.byNode(nodeId).find(isAlive);
      assert.ok(kept === undefined, `${kept?.id} is still to run on ${nodeId}, which is drained`);
    });
    await this.setNode(ACTIVE, 'ssd', nodeId);
    await this.#world.pause(1000);
    await this.setNode(PAUSE, 'ssd', nodeId);
    for (const service of this.#services) {
      const mode = modeCase(service);
      const { name } = service.spec.annotations;
      if (mode !== 'global') continue;
      await this.#update(service, calmSpec(this.#random, { name, mode, isSpread: false }));
    }
    await this.#world.pause(5000);
    await this.setNode(ACTIVE, 'ssd', nodeId);
  }

  /** Asks for all processors that are free, one for each task. */
  async fill(): Promise<void> {
    const replicas = BigInt(this.#stage.store.head(freeCpus));
    const mode = { case: 'replicated', value: { replicas } } as const;
    const resources = { reservations: { nanoCpus: CPU } };
    const runtime = { case: 'container', value: { image: 'fills' } } as const;
    const spec = { annotations: { name: 'fill' }, mode, task: { resources, runtime } };
    await this.#ask(`fill the cluster with ${replicas} tasks`, (control) =>
      control.ask('operator', 'CreateService', { spec }),
    );
  }

  /** Pauses all other nodes. Undefined activates every node. */
  async openOnly(nodeId: string | undefined): Promise<void> {
    for (const id of this.#nodes) {
      await this.setNode((nodeId ?? id) === id ? ACTIVE : PAUSE, 'ssd', id);
    }
  }

  /** Asks for all moves of a plan at once, so the leader must refuse those that conflict. */
  async rebalance(): Promise<void> {
    const { operator } = this.#stage.leader();
    await this.#ask('rebalance', async () => {
      const { moves } = await operator.ask('operator', 'GetRebalancePlan', {});
      const asked = moves.map(({ taskId, toNodeId: nodeId }) =>
        this.#ask(`move ${taskId} to ${nodeId}`, () =>
          operator.ask('operator', 'MoveTask', { taskId, nodeId }),
        ),
      );
      await Promise.all(asked);
    });
  }

  async stopOrStart(): Promise<void> {
    if (this.#services.length === 0) return;
    const { id: serviceId, spec } = this.#random.pick(this.#services);
    const call = this.#random.pick(['StopService', 'StartService', 'RestartService'] as const);
    await this.#ask(`${call} ${spec.annotations.name}`, () =>
      this.#stage.leader().operator.ask('operator', call, { serviceId }),
    );
  }

  #randomSpec(name: string, mode: Mode): Init<ServiceSpec> {
    const spec = randomSpec(this.#random, name, mode);
    if (!this.hasDependencies) return spec;
    const runs = ({ id }: Service): boolean =>
      this.#stage.store.head((view) =>
        view.tasks.byService(id).some((row) => isAlive(row) && row.state === TaskState.RUNNING),
      );
    const names = this.#services.filter(runs).map((each) => each.spec.annotations.name);
    const labels = needing(...names.filter((other) => other < name).slice(-1));
    return { ...spec, annotations: { name, labels } };
  }

  #labelled(spec: Init<ServiceSpec>): Init<ServiceSpec> {
    if (this.autoPercent === 0 || !this.#random.chance(this.autoPercent)) return spec;
    const labels = { 'com.skein.rebalance': 'auto' };
    return { ...spec, annotations: { ...spec.annotations, labels } };
  }

  /** Creates the service, or updates the one that has its name. */
  async apply(spec: Init<ServiceSpec>): Promise<void> {
    const name = spec.annotations?.name;
    const service = this.#services.find((each) => each.spec.annotations.name === name);
    const isAccepted = await (service === undefined
      ? this.#ask(`create ${name}`, (control) =>
          control.ask('operator', 'CreateService', { spec: this.#labelled(spec) }),
        )
      : this.#update(service, spec));
    assert.ok(isAccepted, `the spec of ${name} is refused`);
  }

  get #services(): readonly Service[] {
    return this.#stage.store.head((view) => [...view.services.all()]);
  }

  #service(id: string): Service {
    const service = this.#stage.store.head((view) => view.services.get(id));
    assert(service !== undefined);
    return service;
  }

  get #nodes(): readonly string[] {
    return this.#stage.store.head((view) => [...view.nodes.all()].map(({ id }) => id));
  }

  async #create(): Promise<void> {
    const mode = this.#random.pick<Mode>([
      'replicated',
      'replicated',
      'replicated',
      'global',
      'replicatedJob',
      'globalJob',
    ]);
    const name = `s${(this.#names += 1)}`;
    await this.#createWith(this.#randomSpec(name, mode), mode);
  }

  async #createWith(spec: Init<ServiceSpec>, mode: Mode): Promise<void> {
    await this.#ask(`create ${mode} ${spec.annotations?.name}`, (control) =>
      control.ask('operator', 'CreateService', { spec }),
    );
  }

  async #update(service: Service, plain: Init<ServiceSpec>): Promise<boolean> {
    const spec = this.#labelled(plain);
    const { id: serviceId, meta } = service;
    const { name } = service.spec.annotations;
    const runtime = spec.task?.runtime;
    const image = runtime?.case === 'container' ? runtime.value.image : '';
    return await this.#ask(`update ${name}: ${image}`, (control) =>
      control.ask('operator', 'UpdateService', { serviceId, serviceVersion: meta.version, spec }),
    );
  }

  async #scale(service: Service, slots = randomSlots(this.#random)): Promise<void> {
    const { id: serviceId, meta } = service;
    const spec = { ...service.spec, mode: modeOf(modeCase(service), slots) };
    await this.#ask(`scale ${service.spec.annotations.name} to ${slots}`, (control) =>
      control.ask('operator', 'UpdateService', { serviceId, serviceVersion: meta.version, spec }),
    );
  }

  async rollBack({ id: serviceId, meta, spec }: Service): Promise<void> {
    const rollback = UpdateServiceRequestRollback.PREVIOUS;
    const request = { serviceId, serviceVersion: meta.version, spec, rollback };
    await this.#ask(`roll back ${spec.annotations.name}`, (control) =>
      control.ask('operator', 'UpdateService', request),
    );
  }

  async #remove({ id: serviceId, spec }: Service): Promise<void> {
    await this.#ask(`remove ${spec.annotations.name}`, (control) =>
      control.ask('operator', 'RemoveService', { serviceId }),
    );
  }

  async setNode(
    availability: NodeSpecAvailability,
    disk: string,
    nodeId = this.#random.pick(this.#nodes),
  ): Promise<void> {
    const node = this.#stage.store.head((view) => view.nodes.get(nodeId));
    assert(node !== undefined);
    const { meta } = node;
    const annotations = { ...node.spec.annotations, labels: { disk } };
    const spec = { ...node.spec, availability, annotations };
    const request = { nodeId, nodeVersion: meta.version, spec };
    const what = `${nodeId} is to be ${nameIn(NodeSpecAvailability, availability)} with an ${disk}`;
    await this.#ask(what, (control) => control.ask('operator', 'UpdateNode', request));
  }

  async #removeTask(): Promise<void> {
    const ids = this.#stage.store.head((view) => [...view.tasks.all()].map(({ id }) => id));
    if (ids.length === 0) return;
    await this.removeTask(this.#random.pick(ids));
  }

  async removeTask(taskId: string): Promise<void> {
    await this.#ask(`remove task ${taskId}`, (control) =>
      control.ask('operator', 'RemoveTask', { taskId }),
    );
  }

  /** @returns whether it was taken */
  async #ask(
    what: string,
    call: (control: SimulatedLeader['control']) => Promise<unknown>,
  ): Promise<boolean> {
    this.#world.note(`operator: ${what}`);
    try {
      await call(this.#stage.leader().control);
      return true;
    } catch (error) {
      if (!(error instanceof RpcError) && !(error instanceof StoreError)) throw error;
      this.#world.note(`refused: ${error.message}`);
      return false;
    }
  }
}

/** Whether no node has two tasks of a service. */
function isSpreadOut(view: View, serviceId: string): boolean {
  const rows = view.tasks.byService(serviceId).filter((row) => isWanted(row) && !hasEnded(row));
  return new Set(rows.map(({ nodeId }) => nodeId)).size === rows.length;
}

function freeCpus(view: View): number {
  let free = 0;
  for (const { id, description } of view.nodes.all()) {
    const reserved = view.tasks
      .byNode(id)
      .filter((row) => !hasEnded(row))
      .map((row) => row.shared().spec.resources?.reservations?.nanoCpus ?? 0);
    const left = (description?.resources?.nanoCpus ?? 0) - reserved.reduce((a, b) => a + b, 0);
    free += Math.floor(left / CPU);
  }
  return free;
}

function modeCase({ spec: { mode } }: Pick<Service, 'spec'>): Mode {
  assert(mode !== undefined, 'a service has a mode');
  return mode.case;
}
