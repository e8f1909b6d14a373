/** Random specs of services, as an operator may write them. What their tasks do is said by their labels. */
import { durationOf } from '../../../src/shared/model/time.ts';
import type { ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import {
  PortConfigPublishMode,
  RestartPolicyRestartCondition,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import type { Choices } from './choices.ts';
import { PAYLOADS } from './stock.ts';

const { NONE, ON_FAILURE, ANY } = RestartPolicyRestartCondition;
const { PAUSE, CONTINUE, ROLLBACK } = UpdateConfigFailureAction;
const { STOP_FIRST, START_FIRST } = UpdateConfigUpdateOrder;
const { INGRESS, HOST } = PortConfigPublishMode;

/** Slots of one service. */
export const REPLICAS_MAX = 6;

const ONE_GPU = {
  resource: { case: 'discreteResourceSpec', value: { kind: 'gpu', value: 1 } },
} as const;

/** How tasks fare. */
const OUTCOMES = {
  runs: {},
  'is-rejected': { 'skein.sim.reject-rate': '1' },
  'crashes-at-once': { 'skein.sim.run-ms': '0-500', 'skein.sim.exit-code': '1' },
  'crashes-later': { 'skein.sim.run-ms': '7000', 'skein.sim.exit-code': '1' },
  'fails-at-times': { 'skein.sim.reject-rate': '0.4' },
  finishes: { 'skein.sim.run-ms': '800' },
  'stops-slowly': { 'skein.sim.stop-ms': '20000-70000' },
} as const;

type Outcome = keyof typeof OUTCOMES;

const EACH_OUTCOME: readonly Outcome[] = [
  'runs',
  'runs',
  'runs',
  'runs',
  'is-rejected',
  'crashes-at-once',
  'crashes-later',
  'fails-at-times',
  'finishes',
  'stops-slowly',
];

export type Mode = NonNullable<ServiceSpec['mode']>['case'];
type TaskInit = NonNullable<Init<ServiceSpec>['task']>;

export function modeOf(mode: Mode, slots: number): Init<ServiceSpec>['mode'] {
  if (mode === 'replicated') return { case: mode, value: { replicas: BigInt(slots) } };
  if (mode === 'global') return { case: mode, value: {} };
  if (mode === 'globalJob') return { case: mode, value: {} };
  const total = BigInt(slots);
  return { case: mode, value: { totalCompletions: total, maxConcurrent: total / 2n } };
}

const isJob = (mode: Mode): boolean => mode === 'replicatedJob' || mode === 'globalJob';

export const randomSlots = (random: Choices): number => random.below(REPLICAS_MAX + 1);

export function randomSpec(random: Choices, name: string, mode: Mode): Init<ServiceSpec> {
  const maxAttempts = random.pick([0, 0, 2]);
  const update = () => ({
    parallelism: random.pick([0, 1, 1, 2]),
    delay: durationOf(random.pick([0, 0, 3000])),
    monitor: durationOf(random.pick([0, 5000, 5000])),
    maxFailureRatio: random.pick([0, 0, 0.4]),
    failureAction: random.pick([PAUSE, CONTINUE, ROLLBACK]),
    order: random.pick([STOP_FIRST, START_FIRST]),
  });
  return {
    annotations: { name },
    mode: modeOf(mode, randomSlots(random)),
    ...(isJob(mode) ? {} : { update: update(), rollback: update() }),
    endpoint: endpoint(random),
    task: {
      resources: {
        reservations: {
          nanoCpus: random.pick([0, 0, 1e9, 2e9]),
          generic: random.chance(10) ? [ONE_GPU] : [],
        },
      },
      placement: {
        maxReplicas: random.pick([0, 0, 0, 1]),
        constraints: random.chance(10) ? ['node.labels.disk == ssd'] : [],
      },
      networks: random.pick([[], [], [], ['wide'], ['narrow']]).map((target) => ({ target })),
      ...container(random, random.pick(EACH_OUTCOME)),
      restart: {
        condition: random.pick([ANY, ANY, ON_FAILURE, NONE]),
        // What crashes for ever without a pause is most of a run, and shows nothing more.
        delay: durationOf(random.pick(maxAttempts === 0 ? [5000, 9000] : [0, 1000, 5000])),
        maxAttempts,
        window: durationOf(random.pick([0, 20_000])),
      },
    },
  };
}

function endpoint(random: Choices): Init<ServiceSpec>['endpoint'] {
  const port = { targetPort: 80 };
  const ports = random.pick([
    [],
    [],
    [],
    [],
    [{ ...port, publishMode: INGRESS }],
    [{ ...port, publishMode: INGRESS, publishedPort: 8080 }],
    [{ ...port, publishMode: HOST, publishedPort: 9000 }],
  ]);
  return { ports };
}

/**
 * What comes to rest in the end, whatever was before: it runs, or has ended for good.
 *
 * @param isSpread whether no node has two of its tasks: then one may be enough from now on
 */
export function calmSpec(
  random: Choices,
  { name, mode, isSpread }: { readonly name: string; readonly mode: Mode; isSpread: boolean },
): Init<ServiceSpec> {
  const order = random.pick([STOP_FIRST, START_FIRST]);
  const update = { parallelism: random.pick([0, 1, 2]), failureAction: CONTINUE, order };
  const endsForGood = !isJob(mode) && random.chance(25);
  const restart = random.pick([
    { condition: NONE },
    { condition: ON_FAILURE, maxAttempts: 1 },
    { condition: ANY, maxAttempts: 2, delay: durationOf(1000) },
  ]);
  // With start-first a new task needs room beside the old one.
  const isCrowded = isSpread && !isJob(mode) && order === STOP_FIRST && random.chance(80);
  return {
    annotations: { name },
    mode: modeOf(mode, randomSlots(random)),
    ...(isJob(mode) ? {} : { update, rollback: update }),
    task: {
      // Each node has enough for one service.
      resources: { reservations: { generic: mode === 'global' && name === 's1' ? [ONE_GPU] : [] } },
      placement: { maxReplicas: isCrowded ? 1 : 0 },
      networks: random.chance(20) ? [{ target: 'wide' }] : [],
      ...container(random, endsForGood ? random.pick(MORTAL) : isJob(mode) ? 'finishes' : 'runs'),
      ...(endsForGood ? { restart } : {}),
    },
  };
}

/** A global service whose new task cannot start beside the old one, because both publish the same host port. */
export function hostPortSpec(version: number, order: UpdateConfigUpdateOrder): Init<ServiceSpec> {
  return {
    annotations: { name: 'host-port' },
    mode: { case: 'global', value: {} },
    update: { parallelism: 2, order },
    endpoint: { ports: [{ targetPort: 80, publishMode: HOST, publishedPort: 9100 }] },
    task: { runtime: { case: 'container', value: { image: `runs:${version}` } } },
  };
}

/** A service that updates one slot at a time, with a long delay. */
export function pacedSpec(version: number): Init<ServiceSpec> {
  return {
    annotations: { name: 'paced' },
    mode: modeOf('replicated', 3),
    update: { parallelism: 1, delay: durationOf(30_000), order: START_FIRST },
    task: { runtime: { case: 'container', value: { image: `runs:${version}` } } },
  };
}

/** A service whose tasks mostly run, so that they can be moved. The one named `c` stops first, and must stay. */
export function movableSpec(random: Choices, name: string): Init<ServiceSpec> {
  const spec = randomSpec(random, name, 'replicated');
  const outcome = random.pick<Outcome>(['runs', 'runs', 'fails-at-times', 'stops-slowly']);
  const task = { ...spec.task, resources: {}, placement: {}, ...container(random, outcome) };
  const update = { ...spec.update, order: name === 'c' ? STOP_FIRST : START_FIRST };
  return { ...spec, mode: modeOf('replicated', 1 + random.below(5)), endpoint: {}, task, update };
}

const MORTAL: readonly Outcome[] = ['is-rejected', 'crashes-at-once', 'crashes-later', 'finishes'];

/** Whether a task ends by itself, whoever wants it to run. */
export function isMortal({ runtime }: ServiceSpec['task']): boolean {
  const image = runtime?.case === 'container' ? runtime.value.image : '';
  return MORTAL.some((outcome) => image.startsWith(`${outcome}:`));
}

const file = (name: string) => ({ case: 'file', value: { name } }) as const;

function container(random: Choices, outcome: Outcome): Pick<TaskInit, 'runtime'> {
  const payloads = random.chance(25) ? [random.pick(PAYLOADS)] : [];
  const value = {
    image: `${outcome}:${random.below(1000)}`,
    labels: OUTCOMES[outcome],
    secrets: payloads.map((name) => ({
      secretId: `secret-${name}`,
      secretName: name,
      target: file(name),
    })),
    configs: payloads.map((name) => ({
      configId: `config-${name}`,
      configName: name,
      target: file(name),
    })),
  };
  return { runtime: { case: 'container', value } };
}
