/** What a service has one of. With `lists.ts` this is the model of a service that flags and files write. */
import {
  type ContainerSpec,
  ContainerSpecIsolation,
  EndpointSpecResolutionMode,
  type ServiceSpec,
} from '../wire/gen/specs.ts';
import {
  type HealthConfig,
  type RestartPolicy,
  RestartPolicyRestartCondition,
  type UpdateConfig,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
} from '../wire/gen/types.ts';
import { SCHEDULE_LABEL } from '../model/services/schedule.ts';
import { scheduleProblem } from './cron.ts';
import { withPrivileges } from './privileges.ts';
import { booleanOf, integerOf, SyntaxProblem, wordOf } from './syntax/problem.ts';
import { bytesOf, durationOf, nanoCpusOf } from './syntax/quantities.ts';
import { shellWords } from './syntax/words.ts';
import {
  withContainer,
  withEndpoint,
  withHealth,
  withLogDriver,
  withPlacement,
  withRequirements,
  withResources,
  withRestart,
  withUpdate,
} from './edit.ts';

/** Both functions throw SyntaxProblem; whoever calls them knows where the value stood. */
export type Value<T> = {
  /** From the text that people write for it. */
  readonly read: (text: string) => T;
  readonly set: (spec: ServiceSpec, value: T) => ServiceSpec;
};

const field = <T>(read: Value<T>['read'], set: Value<T>['set']): Value<T> => ({ read, set });

/** Makes values that are the fields of one message of the spec. */
const fieldsOf =
  <Part>(edit: (spec: ServiceSpec, change: Partial<Part>) => ServiceSpec) =>
  <Key extends keyof Part>(key: Key, read: (text: string) => Part[Key]): Value<Part[Key]> =>
    field(read, (spec, value) => {
      const change: Partial<Part> = {};
      change[key] = value;
      return edit(spec, change);
    });

const container = fieldsOf<ContainerSpec>(withContainer);
const health = fieldsOf<HealthConfig>(withHealth);
const restart = fieldsOf<RestartPolicy>(withRestart);

const RESTART_CONDITIONS = {
  none: RestartPolicyRestartCondition.NONE,
  'on-failure': RestartPolicyRestartCondition.ON_FAILURE,
  any: RestartPolicyRestartCondition.ANY,
} as const;
const FAILURE_ACTIONS = {
  pause: UpdateConfigFailureAction.PAUSE,
  continue: UpdateConfigFailureAction.CONTINUE,
  rollback: UpdateConfigFailureAction.ROLLBACK,
} as const;
const UPDATE_ORDERS = {
  'stop-first': UpdateConfigUpdateOrder.STOP_FIRST,
  'start-first': UpdateConfigUpdateOrder.START_FIRST,
} as const;
const ENDPOINT_MODES = {
  vip: EndpointSpecResolutionMode.VIP,
  dnsrr: EndpointSpecResolutionMode.DNSRR,
} as const;
const ISOLATIONS = {
  default: ContainerSpecIsolation.ISOLATION_DEFAULT,
  process: ContainerSpecIsolation.ISOLATION_PROCESS,
  hyperv: ContainerSpecIsolation.ISOLATION_HYPERV,
} as const;

const countOf = (text: string): number => integerOf(text, 0, 2 ** 32 - 1);

/** Docker accepts -1 for no limit, which is stored as 0. */
const pidsOf = (text: string): number => (text === '-1' ? 0 : integerOf(text));

function ratioOf(text: string): number {
  const ratio = /^\d*\.?\d+$/.test(text) ? Number(text) : Number.NaN;
  if (!(ratio >= 0 && ratio <= 1)) {
    throw new SyntaxProblem(`"${text}" is not a ratio from 0 to 1; for example: 0.25`);
  }
  return ratio;
}

/** @throws SyntaxProblem for a service that runs on every node */
function withReplicas(spec: ServiceSpec, count: number): ServiceSpec {
  const replicas = BigInt(count);
  if (spec.mode?.case === 'replicated') {
    return { ...spec, mode: { case: 'replicated', value: { replicas } } };
  }
  if (spec.mode?.case === 'replicatedJob') {
    const value = { ...spec.mode.value, totalCompletions: replicas };
    return { ...spec, mode: { case: 'replicatedJob', value } };
  }
  throw new SyntaxProblem('replicas can only be set in mode replicated or replicated-job');
}

function withMaxConcurrent(spec: ServiceSpec, count: number): ServiceSpec {
  if (spec.mode?.case !== 'replicatedJob') {
    throw new SyntaxProblem(
      'the maximum number of concurrent tasks can only be set in mode replicated-job',
    );
  }
  const value = { ...spec.mode.value, maxConcurrent: BigInt(count) };
  return { ...spec, mode: { case: 'replicatedJob', value } };
}

/** An empty text takes it away. */
function withSchedule(spec: ServiceSpec, text: string): ServiceSpec {
  const { [SCHEDULE_LABEL]: _, ...others } = spec.annotations.labels;
  const labels = text === '' ? others : { ...others, [SCHEDULE_LABEL]: text };
  const changed = { ...spec, annotations: { ...spec.annotations, labels } };
  const problem = scheduleProblem(changed);
  if (problem !== undefined) throw new SyntaxProblem(problem);
  return changed;
}

function rollout(part: 'update' | 'rollback') {
  const config = fieldsOf<UpdateConfig>((spec, change) => withUpdate(spec, part, change));
  return {
    parallelism: config('parallelism', countOf),
    delay: config('delay', durationOf),
    monitor: config('monitor', durationOf),
    failureAction: config('failureAction', (text) => wordOf(FAILURE_ACTIONS, text, 'an action')),
    maxFailureRatio: config('maxFailureRatio', ratioOf),
    order: config('order', (text) => wordOf(UPDATE_ORDERS, text, 'an order')),
  };
}

const resources = (part: 'limits' | 'reservations') => ({
  cpus: field(nanoCpusOf, (spec, nanoCpus) => withResources(spec, part, { nanoCpus })),
  memory: field(bytesOf, (spec, memoryBytes) => withResources(spec, part, { memoryBytes })),
});

const UNLIMITED = -1;

/** @param total memory and swap together, as engines have it; 0 leaves it to them */
function withMemoryAndSwap(spec: ServiceSpec, total: number): ServiceSpec {
  if (total === 0) return spec;
  const memory = spec.task.resources?.limits?.memoryBytes ?? 0;
  if (memory === 0 || (total !== UNLIMITED && total < memory)) {
    throw new SyntaxProblem(
      'the limit for memory plus swap requires a memory limit, and must not be less than it',
    );
  }
  return withRequirements(spec, {
    swapBytes: { value: total === UNLIMITED ? total : total - memory },
  });
}

function withHealthTest(spec: ServiceSpec, test: readonly string[]): ServiceSpec {
  if (['CMD', 'CMD-SHELL', 'NONE'].includes(test[0] ?? '')) return withHealth(spec, { test });
  throw new SyntaxProblem(
    'a health check list must begin with CMD, CMD-SHELL or NONE, e.g. [CMD, curl, localhost]',
  );
}

export const VALUES = {
  replicas: field(integerOf, withReplicas),
  maxConcurrent: field((text) => integerOf(text, 1), withMaxConcurrent),
  schedule: field(String, withSchedule),
  endpointMode: field(
    (text) => wordOf(ENDPOINT_MODES, text, 'an endpoint mode'),
    (spec, mode) => withEndpoint(spec, { mode }),
  ),
  entrypoint: container('command', shellWords),
  args: container('args', shellWords),
  hostname: container('hostname', String),
  workdir: container('dir', String),
  user: container('user', String),
  stopSignal: container('stopSignal', String),
  stopGracePeriod: container('stopGracePeriod', durationOf),
  tty: container('tty', booleanOf),
  openStdin: container('openStdin', booleanOf),
  readOnly: container('readOnly', booleanOf),
  init: field(booleanOf, (spec, value) => withContainer(spec, { init: { value } })),
  noNewPrivileges: field(booleanOf, (spec, noNewPrivileges) =>
    withPrivileges(spec, { noNewPrivileges }),
  ),
  isolation: container('isolation', (text) => wordOf(ISOLATIONS, text, 'an isolation mode')),
  oomScoreAdj: container('oomScoreAdj', (text) => integerOf(text, -1000, 1000)),
  health: {
    test: field<readonly string[]>((command) => ['CMD-SHELL', command], withHealthTest),
    isOff: field(booleanOf, (spec, isOff) => withHealth(spec, { test: isOff ? ['NONE'] : [] })),
    interval: health('interval', durationOf),
    timeout: health('timeout', durationOf),
    retries: health('retries', countOf),
    startPeriod: health('startPeriod', durationOf),
    startInterval: health('startInterval', durationOf),
  },
  limits: { ...resources('limits'), pids: container('pidsLimit', pidsOf) },
  reservations: resources('reservations'),
  /** To be set after the limit of memory. */
  memoryAndSwap: field((text) => (text === '-1' ? UNLIMITED : bytesOf(text)), withMemoryAndSwap),
  swappiness: field(
    (text) => integerOf(text, 0, 100),
    (spec, value) => withRequirements(spec, { memorySwappiness: { value } }),
  ),
  restart: {
    condition: restart('condition', (text) =>
      wordOf(RESTART_CONDITIONS, text, 'a restart condition'),
    ),
    delay: restart('delay', durationOf),
    maxAttempts: restart('maxAttempts', integerOf),
    window: restart('window', durationOf),
  },
  maxReplicasPerNode: field(integerOf, (spec, maxReplicas) => withPlacement(spec, { maxReplicas })),
  logDriver: field(String, (spec, name) => withLogDriver(spec, { name })),
  update: rollout('update'),
  rollback: rollout('rollback'),
} as const;
