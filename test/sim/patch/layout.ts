/** The servers and Compose stacks of a run, and how a seed draws them. */
import type { DesiredStack } from '../../../src/shared/client/deploy/steps.ts';
import { withTask } from '../../../src/shared/spec/edit.ts';
import { readStack } from '../../../src/shared/stack/in-memory.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import type { Choices } from '../leader/choices.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;

/** What each server offers for reservations. */
export const MEMORY_GIB = 4;

export type ServiceLayout = {
  readonly volumes?: readonly string[];
  /** A host directory, which only these servers have. */
  readonly path?: { readonly servers: readonly string[]; readonly isWritten: boolean };
  /** The servers that its constraints rule out. */
  readonly notOn?: readonly string[];
  /** How it is reached at its own server's address. */
  readonly address?: 'host port' | 'host network';
  readonly dependsOn?: readonly string[];
  /** The service with which it must share a host. */
  readonly beside?: string;
  /** Its grace period, all of which its container takes to stop. */
  readonly graceS?: number;
  readonly replicas?: number | 'global';
  readonly memoryGib?: number;
  readonly startsFirst?: boolean;
  /** A `migration` exits after its start. The user stops a `stopped` service after the deploy. */
  readonly life?: 'not restarted' | 'migration' | 'stopped';
};

export type VolumeLayout = {
  readonly isPinned?: boolean;
  /** It has a standby, with this kind of failover. */
  readonly failover?: 'manual' | 'auto';
};

export type StackLayout = {
  readonly services: Readonly<Record<string, ServiceLayout>>;
  readonly volumes?: Readonly<Record<string, VolumeLayout>>;
  /** The stack has a `copies` block. */
  readonly hasCopies?: boolean;
  readonly isPreview?: boolean;
  /** The only active server during its deploy. */
  readonly home?: string;
  /** The only other one until its standbys are chosen. */
  readonly standby?: string;
};

export type ServerLayout = {
  readonly isDue: boolean;
  /** A user sets it: a drain before the deploys, and a pause after them. */
  readonly availability?: NodeSpecAvailability;
};

export type Layout = {
  /** They are named n1, n2 and so on. */
  readonly servers: readonly ServerLayout[];
  /** So many of the first servers are managers, and n1 leads. By default up to three. */
  readonly managers?: number;
  readonly stacks: Readonly<Record<string, StackLayout>>;
};

export const DUE: ServerLayout = { isDue: true };
export const CURRENT: ServerLayout = { isDue: false };

/** The service `db` with the volume `data`. */
export const database = (home: string, standby?: string): StackLayout => ({
  services: { db: { volumes: ['data'] } },
  volumes: { data: standby === undefined ? {} : { failover: 'manual' } },
  home,
  ...(standby !== undefined && { standby }),
});

export const pathOf = (service: string): string => `/srv/${service}`;

function composeService(name: string, service: ServiceLayout, stack: StackLayout): object {
  const { volumes = [], path, notOn = [], address, dependsOn = [], beside, life } = service;
  const { graceS, replicas = 1, memoryGib, startsFirst } = service;
  const conditionOf = (key: string): string =>
    stack.services[key]?.life === 'migration'
      ? 'service_completed_successfully'
      : 'service_started';
  return {
    image: name,
    restart: life === 'not restarted' || life === 'migration' ? 'no' : 'always',
    volumes: [
      ...volumes.map((key) => `${key}:/${key}`),
      ...(path ? [`${pathOf(name)}:/srv${path.isWritten ? '' : ':ro'}`] : []),
    ],
    depends_on: Object.fromEntries(dependsOn.map((key) => [key, { condition: conditionOf(key) }])),
    ...(address === 'host port' && { ports: [{ target: 80, published: 8080, mode: 'host' }] }),
    ...(address === 'host network' && { network_mode: 'host' }),
    ...(beside !== undefined && { network_mode: `service:${beside}` }),
    ...(graceS !== undefined && { stop_grace_period: `${graceS}s` }),
    deploy: {
      ...(replicas === 'global' ? { mode: 'global' } : { replicas }),
      placement: { constraints: notOn.map((id) => `node.hostname != ${id}`) },
      ...(memoryGib && { resources: { reservations: { memory: `${memoryGib}g` } } }),
      ...(startsFirst && { update_config: { order: 'start-first' } }),
    },
  };
}

const COPIES = { count: 1, every: '1m' };

const composeVolume = ({ isPinned, failover }: VolumeLayout): object => ({
  'x-skein': {
    ...(isPinned && { mode: 'pinned' }),
    ...(failover && { copies: { ...COPIES, failover } }),
  },
});

export function desiredStack(name: string, stack: StackLayout): DesiredStack {
  const services = Object.entries(stack.services).map(([key, service]) => [
    key,
    composeService(`${name}_${key}`, service, stack),
  ]);
  const volumes = Object.entries(stack.volumes ?? {}).map(([key, each]) => [
    key,
    composeVolume(each),
  ]);
  const file = {
    services: Object.fromEntries(services),
    volumes: Object.fromEntries(volumes),
    ...(stack.hasCopies && { 'x-skein': { copies: COPIES } }),
  };
  const read = readStack({ name, files: { 'compose.yaml': JSON.stringify(file) } });
  // The simulated engines have no network drivers.
  const specs = read.services.map((spec) =>
    withTask(spec, { networks: spec.task.networks.filter(({ target }) => target === 'host') }),
  );
  return { ...read, networks: [], services: specs };
}

type Draw = {
  readonly random: Choices;
  /** The servers that are not drained. */
  readonly ids: readonly string[];
  readonly canFailOver: boolean;
};

/** Every rule allows the home, so that the stack can run. */
function drawStack({ random, ids, canFailOver }: Draw, isFirst: boolean): StackLayout {
  const home = random.pick(ids);
  const some = (): string[] => ids.filter((id) => id !== home && random.chance(50));
  const maybe = <T>(percent: number, value: T): T | undefined =>
    random.chance(percent) ? value : undefined;
  const hasCopies = ids.length > 1 && random.chance(25);
  const drawVolume = (): VolumeLayout => ({
    isPinned: random.chance(20),
    ...(ids.length > 1 && !hasCopies && maybe(70, { failover: 'manual' } as const)),
  });
  const services: Record<string, ServiceLayout> = {};
  const volumes: Record<string, VolumeLayout> = {};
  const add = (percent: number, key: string, service: ServiceLayout): void => {
    if (!random.chance(percent)) return;
    const earlier = Object.keys(services).filter(
      (other) => services[other]?.life === 'migration' || random.chance(40),
    );
    services[key] = { dependsOn: earlier, ...maybe(15, { notOn: some() }), ...service };
    for (const name of service.volumes ?? []) volumes[name] ??= drawVolume();
  };

  add(20, 'mailer', { life: 'stopped' });
  add(80, 'db', { volumes: random.chance(30) ? ['data', 'log'] : ['data'] });
  if (canFailOver && !hasCopies && random.chance(40))
    for (const name of Object.keys(volumes)) volumes[name] = { failover: 'auto' };
  if ('db' in services) {
    add(15, 'migrate', { life: 'migration', ...maybe(50, { volumes: ['data'] }) });
    add(15, 'sidecar', { beside: 'db', notOn: [] });
  }
  const uploads = maybe(40, { volumes: ['uploads'] });
  const kinds: readonly ServiceLayout[] = [
    {},
    { startsFirst: true },
    { startsFirst: true, replicas: 2 },
    { memoryGib: isFirst ? MEMORY_GIB - 1 : 1 },
    { path: { servers: [home, ...some()], isWritten: false } },
    { path: { servers: [home], isWritten: true } },
    { address: isFirst ? 'host port' : 'host network' },
    { address: 'host network' },
  ];
  const kind = random.pick(kinds);
  add(100, 'web', { ...kind, ...(kind.startsFirst ? {} : uploads) });
  add(40, 'worker', { ...uploads, ...maybe(60, { graceS: random.pick([70, 70, 300]) }) });
  add(15, 'import', { life: 'not restarted', ...maybe(30, uploads) });
  add(15, 'agent', { replicas: 'global', dependsOn: [] });
  return { services, volumes, hasCopies, home };
}

export function drawLayout(random: Choices): Layout {
  const count = random.pick([1, 2, 2, 2, 3, 3, 3, 3, 4]);
  const managers = count >= 3 && random.chance(70) ? 3 : Math.min(count, random.pick([1, 1, 2]));
  const odd = count > 1 && random.chance(25) ? random.below(count) : undefined;
  const servers = Array.from({ length: count }, (_, at) => ({
    isDue: random.chance(85),
    availability: at === odd ? random.pick([PAUSE, DRAIN]) : ACTIVE,
  }));
  const ids = servers.flatMap(({ availability }, at) =>
    availability === DRAIN ? [] : `n${at + 1}`,
  );
  const draw = { random, ids, canFailOver: managers === 3 };
  const stacks = {
    shop: drawStack(draw, true),
    ...(random.chance(30) && { blog: drawStack(draw, false) }),
  };
  return { servers, managers, stacks };
}
