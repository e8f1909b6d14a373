/** The keys of a Compose file, from the product's tables, and a generator of values for each. */
import assert from 'node:assert/strict';
import { BIND_MODES } from '../../../../src/shared/model/data/node-data.ts';
import { REBALANCE_MODES } from '../../../../src/shared/model/placement/rebalance.ts';
import { VOLUME_MODES } from '../../../../src/shared/model/data/volumes.ts';
import {
  type KeySupport,
  OWN_KEYS,
  SERVICE_KEYS,
  TOP_OWN_KEYS,
} from '../../../../src/shared/stack/compose/keys.ts';
import { VOLUME } from '../../../../src/shared/stack/schema.ts';
import type { Dice, Mapping } from '../../../compose/dice.ts';
import { serviceKeys } from '../../../compose/services.ts';
import { NAMES } from '../../../compose/variables.ts';

/** A service, and the objects that have its name. */
export type Subject = { readonly dice: Dice; readonly name: string; readonly index: number };

type Maker = (subject: Subject) => unknown;

const under = (prefix: string, keys: readonly string[]): string[] =>
  keys.map((key) => `${prefix}.${key}`);

const keysOf = (...kinds: readonly KeySupport['kind'][]): string[] =>
  Object.entries(SERVICE_KEYS).flatMap(([key, { kind }]) => (kinds.includes(kind) ? key : []));

/** A file with a refused key deploys nothing, so those keys are left out. */
export const IGNORED_KEYS: readonly string[] = under('services', keysOf('lost', 'needless'));

/** `volumes.driver` stands for `volumes.NAME.driver`. */
export const OBJECT_KEYS: readonly string[] = [
  ...under('services', [...keysOf('same', 'rule'), ...under('x-skein', OWN_KEYS)]),
  ...under('volumes', ['driver', 'driver_opts', 'labels', 'name']),
  ...under('volumes.x-skein', Object.keys(VOLUME.parts)),
  ...under('networks', ['internal', 'labels', 'name']),
  ...under('secrets', ['environment', 'labels', 'name']),
  ...under('configs', ['content', 'labels', 'name']),
];

/** Only the CLI reads `variables` and `stacks`, which select the variables and the files. */
export const STACK_KEYS: readonly string[] = under(
  'x-skein',
  TOP_OWN_KEYS.filter((key) => key !== 'variables' && key !== 'stacks'),
);

/** Keys that cannot be edited in one service with all others: they contradict or hide one, or are refused. */
export const APART: ReadonlySet<string> = new Set([
  ...under('services', ['profiles', 'network_mode', 'pull_policy', 'scale', 'cpus', 'pids_limit']),
  ...under('services', [
    'mem_limit',
    'mem_reservation',
    'memswap_limit',
    'cpu_quota',
    'cpu_period',
  ]),
  ...under('services.deploy', ['mode', 'replicas', 'endpoint_mode']),
  ...under('services.x-skein', ['max_concurrent', 'schedule', 'bind_mounts']),
  ...under('volumes', ['driver', 'driver_opts', 'name']),
  ...under('networks', ['internal', 'labels']),
  'x-skein.expendable',
]);

/** Values that a comparison may take for an absent key. Every round has each of them. */
export const EDGES: readonly (readonly [string, unknown])[] = [
  ['services.entrypoint', []],
  ['services.entrypoint', ''],
  ['services.command', []],
  ['services.command', 'serve "a\\db"'],
  ['services.environment', ['UNSET']],
  ['services.environment', { A: '' }],
  ['services.cpu_shares', 512],
  ['services.init', false],
  ['services.healthcheck', { disable: true }],
  ['services.restart', 'on-failure'],
  ['services.deploy.replicas', 0],
  ['services.deploy.update_config', { failure_action: 'pause' }],
  ['services.deploy.update_config', { order: 'stop-first' }],
  ['services.pull_policy', 'always'],
  ['services.pull_policy', 'never'],
  ...VOLUME_MODES.map((mode) => ['volumes.x-skein.mode', mode] as const),
  ['volumes.x-skein.copies', 0],
  ['volumes.x-skein.backup', false],
];

const oneOf =
  (...values: readonly unknown[]): Maker =>
  ({ dice }) =>
    dice.pick(values);

const flag = oneOf(true, false);
const labels = oneOf({ team: 'a' }, { team: 'b' }, ['tier=1']);
const ownName: Maker = ({ dice, name }) => `${name}-${dice.pick(['a', 'b'])}`;
const copies = oneOf(1, 2, { every: '5m' }, { count: 1, pause: false });

const backup = ({ dice }: Subject): Mapping => ({
  to: 'vault',
  ...dice.keys(0.5, {
    schedule: () => dice.pick(['0 3 * * *', '0 4 * * *']),
    keep: () => ({ daily: dice.between(1, 9) }),
    exclude: () => ['cache'],
    pause: () => false,
  }),
});

const routes: Maker = ({ dice, name }) =>
  dice.some(['', 'www.'], 2).map((prefix) => ({
    host: `${prefix}${name}.test`,
    port: dice.pick([80, 3000]),
    tls: 'off',
    ...dice.keys(0.25, {
      path: () => '/api',
      allow: () => ['10.0.0.0/8'],
      headers: () => ({ 'X-Team': dice.pick(['a', 'b']) }),
      max_body: () => '1m',
      sticky: () => true,
    }),
  }));

const ports: Maker = ({ dice, index }) =>
  dice.some([80, 81], 2).map((target) => {
    const published = 10_000 + 100 * index + target;
    return dice.pick([
      `${published}:${target}`,
      `${published}:${target}/udp`,
      `127.0.0.1:${published}:${target}`,
      { target, published, mode: 'host' },
    ]);
  });

/** For the keys that the comparison with Compose lacks, and those whose values must suit one cluster. */
const MAKERS: Readonly<Record<string, Maker>> = {
  // `runtime` accepts only these words.
  ...Object.fromEntries(IGNORED_KEYS.map((key) => [key, oneOf('runc', 'nvidia')])),
  'services.cpu_quota': oneOf(0, 50_000, 80_000),
  'services.cpu_period': oneOf(50_000, 200_000),
  'services.image': ({ dice, name }) => `registry.test/${name}:${dice.between(1, 3)}`,
  'services.build': oneOf('.', { context: 'app' }),
  'services.pull_policy': oneOf('always', 'missing', 'if_not_present', 'never'),
  'services.platform': oneOf('linux/amd64', 'linux/arm64'),
  'services.extends': oneOf(...['a', 'b'].map((service) => ({ file: 'base.yaml', service }))),
  'services.profiles': oneOf(['live'], ['debug']),
  'services.ports': ports,
  'services.expose': oneOf([80], ['3000', '53/udp']),
  'services.container_name': ownName,
  'services.domainname': oneOf('a.test', 'b.test'),
  'services.depends_on': ({ dice, name }) =>
    dice.pick([
      [`${name}-db`],
      { [`${name}-db`]: { condition: 'service_healthy' } },
      { [`${name}-job`]: { condition: 'service_completed_successfully' } },
    ]),
  'services.links': ({ dice, name }) => [`${name}-db${dice.pick(['', ':store'])}`],
  'services.volumes_from': ({ dice, name }) => [`${name}-db${dice.pick(['', ':ro'])}`],
  'services.network_mode': ({ dice, name }) => dice.pick(['host', 'none', `service:${name}-db`]),
  'services.pid': ({ dice, name }) => dice.pick(['host', `service:${name}-db`]),
  'services.ipc': oneOf('host', 'private', 'shareable'),
  'services.privileged': flag,
  'services.userns_mode': oneOf('host', ''),
  'services.cpuset': oneOf('0', '0-1'),
  'services.devices': oneOf(['/dev/dri'], ['/dev/dri:/dev/card:r']),
  'services.gpus': oneOf('all', [{ count: 1 }]),
  'services.isolation': oneOf('default', 'process'),
  'services.credential_spec': oneOf({ file: 'a.json' }, { registry: 'b' }),
  'services.mem_swappiness': oneOf(0, 60),
  'services.memswap_limit': oneOf(-1, '4g'),
  'services.scale': oneOf(0, 1, 2),
  'services.cpus': oneOf(0.5, 2),
  'services.mem_limit': oneOf('64m', '1g'),
  'services.mem_reservation': oneOf('6m', '8m'),
  'services.pids_limit': oneOf(50, 100),
  'services.deploy.placement.max_replicas_per_node': oneOf(1, 2),
  'services.deploy.mode': oneOf('replicated', 'global', 'replicated-job'),
  'services.deploy.endpoint_mode': oneOf('vip', 'dnsrr'),
  'services.deploy.placement.constraints': oneOf(['node.role==worker'], ['node.labels.a != b']),
  'services.deploy.resources.limits.pids': oneOf(50, 100),
  'services.deploy.resources.reservations.memory': oneOf('6m', '8m'),
  'services.deploy.resources.reservations.devices': oneOf(
    ...[1, 2].map((count) => [{ capabilities: ['gpu'], count }]),
  ),
  'services.deploy.resources.reservations.generic_resources': oneOf(
    ...[1, 2].map((value) => [{ discrete_resource_spec: { kind: 'seat', value } }]),
  ),
  'services.x-skein.routes': routes,
  'services.x-skein.start_timeout': oneOf('90s', '10m'),
  'services.x-skein.unhealthy': oneOf('replace'),
  'services.x-skein.logs': oneOf({ store: true }, { store: false }),
  'services.x-skein.exec': flag,
  'services.x-skein.rebalance': ({ dice }) => dice.pick(REBALANCE_MODES),
  'services.x-skein.bind_mounts': ({ dice }) => dice.pick(BIND_MODES),
  'services.x-skein.metrics': oneOf({ port: 9100 }, { port: 9100, path: '/stats' }),
  'services.x-skein.max_concurrent': oneOf(1, 2),
  'services.x-skein.schedule': oneOf('0 3 * * *', '0 4 * * *'),
  'services.x-skein.prefer': oneOf('spread=node.labels.zone', ['spread=node.labels.rack']),
  'volumes.driver': oneOf('local', 'nfs'),
  'volumes.driver_opts': oneOf(...['a', 'b'].map((o) => ({ type: 'tmpfs', device: 'tmpfs', o }))),
  'volumes.labels': labels,
  'volumes.name': ownName,
  'volumes.x-skein.mode': oneOf(...VOLUME_MODES),
  'volumes.x-skein.copies': copies,
  'volumes.x-skein.max_pause': oneOf('5s', '1m'),
  'volumes.x-skein.backup': backup,
  'networks.internal': flag,
  'networks.labels': labels,
  'networks.name': ownName,
  'secrets.environment': oneOf('A', 'TOKEN'),
  'secrets.labels': labels,
  'secrets.name': ownName,
  'configs.content': oneOf('one', 'two'),
  'configs.labels': labels,
  'configs.name': ownName,
  'x-skein.backup': (subject) => ({ ...backup(subject), skip: ['/srv', '/var', '/home'] }),
  'x-skein.copies': copies,
  'x-skein.max_pause': oneOf('5s', '1m'),
  'x-skein.expendable': flag,
  'x-skein.context': oneOf('production', 'staging'),
  'x-skein.manager': oneOf({ availability: 'active' }, { availability: 'drain' }),
  'x-skein.workers': oneOf(1, 2),
};

export const isMapping = (value: unknown): value is Mapping =>
  typeof value === 'object' && value !== null;

export const valueAt = (file: unknown, path: readonly string[]): unknown =>
  path.reduce((at, name) => (isMapping(at) ? at[name] : undefined), file);

const DRAWS_MAX = 2000;

/** @throws AssertionError if the key has no generator */
export function valueOf(key: string, subject: Subject): unknown {
  const own = MAKERS[key];
  if (own !== undefined) return own(subject);
  const { dice } = subject;
  const path = key.split('.').slice(1);
  const file = (type: string): string => `${dice.between(1, 2)}.${type}`;
  for (let draws = 0; draws < DRAWS_MAX && key.startsWith('services.'); draws += 1) {
    const service = serviceKeys({ dice, variables: NAMES, others: [], overrides: false, file });
    const value = valueAt(service, path);
    // A deploy would wait that long for an update.
    if (value !== undefined && !/2h|1m30s/.test(JSON.stringify(value))) return value;
  }
  return assert.fail(`${key} has no generator; add one to MAKERS in ${import.meta.filename}`);
}
