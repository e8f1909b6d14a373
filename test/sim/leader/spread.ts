/** The leader's simulation, preceded by updates, rollbacks and drains of one service on unevenly loaded nodes. */
import assert from 'node:assert/strict';
import type { View } from '../../../src/main/cluster/store/view.ts';
import { durationOf } from '../../../src/shared/model/time.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import {
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import type { Listen } from '../trace.ts';
import { isAlive } from './model.ts';
import { unrest } from './rest.ts';
import { playWith, type RunResult, type Scenario, type Setting } from './simulation.ts';
import { modeOf, REPLICAS_MAX } from './specs.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;
const { STOP_FIRST, START_FIRST } = UpdateConfigUpdateOrder;

const NAME = 'spread';
const ROUNDS = 8;
const TIMEOUT_MS = 1_800_000;
/** Longer than the minute that a replacement waits besides the grace period. */
const SLOW_STOP = { 'skein.sim.stop-ms': '20000-90000' };
const REJECTED = { 'skein.sim.reject-rate': '1' };

export const playSeed = (seed: bigint, listen?: Listen): Promise<RunResult> =>
  playWith(seed, listen, (setting) => new Spread(setting));

class Spread implements Scenario {
  readonly #setting: Setting;
  readonly #replicas: number;
  /** Whether the service prefers to spread over the values of the label `disk`. */
  readonly #hasPreference: boolean;
  /** The value of that label, by node ID. */
  readonly #disks = new Map<string, string>();
  #version = 0;

  constructor(setting: Setting) {
    this.#setting = setting;
    this.#replicas = 2 + setting.random.below(REPLICAS_MAX - 1);
    this.#hasPreference = setting.random.chance(30);
  }

  // The faults that follow may leave any spread.
  readonly commit = (): void => undefined;
  readonly act = (): Promise<void> => Promise.resolve();
  readonly rest = (): Promise<void> => Promise.resolve();

  async prepare(): Promise<void> {
    const { random } = this.#setting;
    await this.#loadNodes();
    await this.#update('a first deploy');
    for (let round = 0; round < ROUNDS; round += 1) {
      if (random.chance(25)) await this.#drain();
      await this.#update('an update');
      if (random.chance(25)) await this.#rollBack();
      if (random.chance(25)) await this.#update('a failed update', REJECTED);
    }
  }

  async #loadNodes(): Promise<void> {
    const { stage, operator, random, world, during } = this.#setting;
    await world.pass(10_000);
    const ids = stage.store.view((view) => Array.from(view.nodes.all(), ({ id }) => id));
    for (const id of ids) {
      await during(operator.openOnly(id));
      const runtime = { case: 'container', value: { image: 'runs:0' } } as const;
      const mode = modeOf('replicated', random.below(4));
      await during(operator.apply({ annotations: { name: `on-${id}` }, mode, task: { runtime } }));
      await world.pass(5000);
      this.#disks.set(id, random.pick(['ssd', 'hdd']));
    }
    for (const id of ids) await this.#setNode(id, ACTIVE);
  }

  async #update(what: string, labels?: Record<string, string>): Promise<void> {
    const { operator, random, during } = this.#setting;
    await during(operator.apply(this.#spec(labels ?? random.pick([{}, {}, SLOW_STOP]))));
    await this.#check(what);
  }

  async #rollBack(): Promise<void> {
    const { stage, operator, during } = this.#setting;
    const service = stage.store.view((view) => view.services.byName(NAME));
    await during(operator.rollBack(service ?? assert.fail()));
    await this.#check('a rollback');
  }

  /** The node returns empty, and the next update must use it. */
  async #drain(): Promise<void> {
    const id = this.#setting.random.pick([...this.#disks.keys()]);
    await this.#setNode(id, DRAIN);
    await this.#check('a drain');
    await this.#setNode(id, ACTIVE);
  }

  async #setNode(id: string, availability: NodeSpecAvailability): Promise<void> {
    const { operator, during } = this.#setting;
    await during(operator.setNode(availability, this.#disks.get(id) ?? assert.fail(), id));
  }

  #spec(labels: Record<string, string>): Init<ServiceSpec> {
    const { random } = this.#setting;
    const config = () => ({
      parallelism: random.pick([0, 1, 2]),
      order: random.pick([STOP_FIRST, START_FIRST]),
    });
    const image = `runs:${(this.#version += 1)}`;
    const spread = { case: 'spread', value: { spreadDescriptor: 'node.labels.disk' } } as const;
    return {
      annotations: { name: NAME },
      mode: modeOf('replicated', this.#replicas),
      update: { ...config(), failureAction: UpdateConfigFailureAction.ROLLBACK },
      rollback: config(),
      task: {
        runtime: {
          case: 'container',
          value: { image, labels, stopGracePeriod: durationOf(120_000) },
        },
        placement: {
          preferences: this.#hasPreference ? [{ preference: spread }] : [],
          // A limit that is never reached must not change the spread.
          maxReplicas: random.pick([0, 0, 2 * this.#replicas]),
        },
      },
    };
  }

  /** Waits until the cluster is at rest, sometimes under a new leader, and checks the spread. */
  async #check(what: string): Promise<void> {
    const { stage, random, world, count } = this.#setting;
    count(what);
    await world.pass(world.upTo(random.pick([50, 2000, 8000])));
    if (random.chance(30)) {
      count('another leads meanwhile');
      world.note('another leads');
      stage.begin();
    }
    for (let waitedMs = 0; waitedMs === 0 || stage.store.view(unrest); waitedMs += 10_000) {
      assert.ok(waitedMs < TIMEOUT_MS, `after ${what} ${stage.store.view(unrest)}`);
      await world.pass(10_000);
    }
    const counts = stage.store.view((view) => this.#countsIn(view));
    const isEven = Math.max(...counts) - Math.min(...counts) <= 1;
    assert.ok(isEven, `after ${what} the replicas are spread as ${counts.join(', ')}`);
  }

  /** The replicas on each active node or, with the preference, on each kind of disk. */
  #countsIn(view: View): number[] {
    const service = view.services.byName(NAME) ?? assert.fail();
    const rows = view.tasks.byService(service.id).filter(isAlive);
    const active = [...view.nodes.all()].filter(({ spec }) => spec.availability === ACTIVE);
    const groups = Map.groupBy(active, ({ id }) =>
      this.#hasPreference ? this.#disks.get(id) : id,
    );
    return Array.from(
      groups.values(),
      (nodes) => rows.filter(({ nodeId }) => nodes.some(({ id }) => id === nodeId)).length,
    );
  }
}
