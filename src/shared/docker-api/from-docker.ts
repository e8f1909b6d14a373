/** The specs in the bodies of Docker's API. Only their form is checked here; the control API validates them. */
import { deepEqual } from '../kit/deep-equal.ts';
import {
  hasImpliedOrder,
  rollsBackByDefault,
  withChosen,
  withImpliedConfig,
} from '../model/services/routed-updates.ts';
import { withDefaults } from '../model/services/service-defaults.ts';
import { DEFAULT_NETWORK_DRIVER } from '../model/networks/networks.ts';
import { parseUnlockKey } from '../model/unlock-key.ts';
import {
  ClusterSpec,
  ConfigSpec,
  NetworkSpec,
  NodeSpec,
  SecretSpec,
  ServiceSpec,
} from '../wire/gen/specs.ts';
import type { Codec, Init } from '../wire/runtime.ts';
import { compile, shortName, type Table } from './field.ts';
import { booleanOf, InvalidBody, membersOf, type Place, stringOf } from './go-json.ts';
import {
  CLUSTER_SPEC,
  CONFIG_SPEC,
  NETWORK_SPEC,
  NODE_SPEC,
  SECRET_SPEC,
} from './object-fields.ts';
import { read, type ReadOptions } from './read.ts';
import { SERVICE_SPEC } from './spec-fields.ts';

/** @throws InvalidBody */
export type SpecReader<T> = (json: unknown, options: ReadOptions<T>) => T;

function reader<T>(codec: Codec<T>, table: Table): SpecReader<T> {
  const rows = compile(codec.name, table);
  const struct = shortName(codec.name);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- `compile` took keys and types from the schema
  return (json, options) => codec.create(read(rows, { json, struct }, options) as Init<T>);
}

export const nodeSpecOf = reader(NodeSpec, NODE_SPEC);
export const secretSpecOf = reader(SecretSpec, SECRET_SPEC);
export const configSpecOf = reader(ConfigSpec, CONFIG_SPEC);
export const clusterSpecOf = reader(ClusterSpec, CLUSTER_SPEC);

const serviceFields = reader(ServiceSpec, SERVICE_SPEC);
const networkFields = reader(NetworkSpec, NETWORK_SPEC);

/** A member of the body that no table has, with its place; `fallback` if it is absent or null. */
function member(json: unknown, path: string, fallback: unknown): [unknown, Place] {
  const place = { struct: 'Request', names: path.split('.') };
  let value = json;
  for (const name of place.names) value = membersOf(value, place, 'struct').get(name.toLowerCase());
  return [value ?? fallback, place];
}

/** Every spec that the API returns names its runtime; one that a client builds usually does not. */
export const runtimeOf = (json: unknown): string =>
  stringOf(...member(json, 'TaskTemplate.Runtime', ''));

/** An update order in the body replaces the default one (SVC94). */
const withSentOrder = (spec: ServiceSpec, json: unknown): ServiceSpec =>
  spec.update !== undefined && namesUpdate(json, 'Order')
    ? withChosen(spec, { order: spec.update.order })
    : spec;

const namesUpdate = (json: unknown, field: string): boolean =>
  stringOf(...member(json, `UpdateConfig.${field}`, '')) !== '';

/** Skein's update defaults stay defaults where the body omits them or sends them back unchanged (SVC97). */
export function withKeptDefaults(
  sent: ServiceSpec,
  stored: ServiceSpec,
  json: unknown,
): ServiceSpec {
  const implied = withImpliedConfig(stored);
  const before = implied.update;
  const hasDefaults = rollsBackByDefault(implied) || hasImpliedOrder(implied);
  if (!hasDefaults || before === undefined || sent.update === undefined)
    return withSentOrder(sent, json);
  const shown = withDefaults(stored);
  const keepsAction = rollsBackByDefault(implied) && !namesUpdate(json, 'FailureAction');
  const keepsMonitor = deepEqual(sent.update.monitor, shown.update?.monitor);
  const update = {
    ...sent.update,
    failureAction: keepsAction ? before.failureAction : sent.update.failureAction,
    monitor: keepsMonitor ? before.monitor : sent.update.monitor,
  };
  const rollback = deepEqual(sent.rollback, shown.rollback) ? stored.rollback : sent.rollback;
  const unchanged = { ...sent, update: stored.update, rollback };
  if (deepEqual(update, before) && !namesUpdate(json, 'Order')) return unchanged;
  return withSentOrder({ ...withImpliedConfig(unchanged), update }, json);
}

export const serviceSpecOf: SpecReader<ServiceSpec> = (json, options) => {
  const spec = serviceFields(json, options);
  if (!['', 'container'].includes(runtimeOf(json))) throw new InvalidBody('unsupported runtime');
  if (spec.task.runtime?.case !== 'container') {
    throw new InvalidBody('mismatched Runtime and *Spec fields');
  }
  return { ...spec, mode: spec.mode ?? { case: 'replicated', value: { replicas: 1n } } };
};

export const networkNameOf = (json: unknown): string =>
  networkFields(json, { version: Infinity }).annotations.name;

/** Undefined if the request is for a network of the machine's engine. */
export function networkSpecOf(json: unknown, version: number): NetworkSpec | undefined {
  const spec = networkFields(json, { version });
  const scope = stringOf(...member(json, 'Scope', ''));
  const driver = spec.driverConfig?.name || 'bridge';
  if (booleanOf(...member(json, 'ConfigOnly', false))) return undefined;
  if (scope !== 'swarm' && driver !== DEFAULT_NETWORK_DRIVER) return undefined;
  if (!booleanOf(...member(json, 'EnableIPv4', true))) {
    throw new InvalidBody('IPv4 cannot be disabled in a Swarm scoped network');
  }
  const { ipam, driverConfig } = spec;
  return {
    ...spec,
    driverConfig: { name: driver, options: driverConfig?.options ?? {} },
    ipam: ipam && {
      ...ipam,
      driver: { name: ipam.driver?.name || 'default', options: ipam.driver?.options ?? {} },
    },
  };
}

/** The body of `POST /swarm/unlock`. */
export function unlockKeyOf(json: unknown): Uint8Array {
  const key = parseUnlockKey(stringOf(...member(json, 'UnlockKey', '')));
  if (key === undefined) throw new InvalidBody('invalid key string');
  return key;
}
