/**
 * Docker versions and clients store the same task in different forms: with a default written out, as an
 * empty message or not at all, and with lists in different orders. Tasks are replaced whenever the stored form changes, so a deploy must not
 * rewrite one form as another.
 */
import { resolve } from 'node:path/posix';
import { deepEqual } from '../../../kit/deep-equal.ts';
import { withDefaults } from '../../../model/services/service-defaults.ts';
import { durationOf } from '../../../model/time.ts';
import { EndpointSpec, type ServiceSpec, TaskSpec } from '../../../wire/gen/specs.ts';
import {
  type ConfigReference,
  HealthConfig,
  type Mount,
  MountTmpfsOptions,
  MountVolumeOptions,
  Privileges,
  Resources,
  type SecretReference,
} from '../../../wire/gen/types.ts';
import { containerOf, withContainer, withTask } from '../../../spec/edit.ts';
import { canonicalImage } from '../../../spec/image-names.ts';

const ZERO = durationOf(0);

/** Docker stores tmpfs options as JSON, also when there are none. */
const NO_OPTIONS: ReadonlySet<string> = new Set(['null', '[]']);

function canonicalMount(mount: Mount): Mount {
  const tmpfs = mount.tmpfsOptions ?? MountTmpfsOptions.create();
  const options = NO_OPTIONS.has(tmpfs.options) ? '' : tmpfs.options;
  const volumeOptions = mount.volumeOptions ?? MountVolumeOptions.create();
  return { ...mount, volumeOptions, tmpfsOptions: { ...tmpfs, options } };
}

/** A zero duration inherits the image's value, as an absent one does. */
const canonicalHealth = (health = HealthConfig.create()): HealthConfig => ({
  ...health,
  interval: health.interval ?? ZERO,
  timeout: health.timeout ?? ZERO,
  startPeriod: health.startPeriod ?? ZERO,
  startInterval: health.startInterval ?? ZERO,
});

/** Items with the same key keep their order, which may matter. */
const sortedBy = <T>(items: readonly T[], keyOf: (item: T) => string): T[] =>
  items.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : Number(keyOf(a) > keyOf(b))));

const canonicalCapabilities = (names: readonly string[]): string[] =>
  names.includes('ALL') ? ['ALL'] : [...new Set(names)].toSorted();

/** A relative target is below the directory of its kind. `docker compose config` prints it as an absolute path. */
function withAbsoluteTarget<T extends SecretReference | ConfigReference>(
  reference: T,
  directory: string,
): T {
  const { target } = reference;
  if (target?.case !== 'file') return reference;
  const value = { ...target.value, name: resolve(directory, target.value.name) };
  return { ...reference, target: { ...target, value } };
}

/** The task spec with every default written out, and sorted where the order has no effect. */
function canonicalTask(written: ServiceSpec): TaskSpec {
  const spec = withDefaults(written);
  const { healthcheck, mounts, privileges, hosts, capabilityAdd, capabilityDrop } =
    containerOf(spec);
  const { image, secrets, configs } = containerOf(spec);
  const { resources, restart, networks } = spec.task;
  const container = withContainer(spec, {
    image: canonicalImage(image),
    healthcheck: canonicalHealth(healthcheck),
    secrets: secrets.map((secret) => withAbsoluteTarget(secret, '/run/secrets')),
    configs: configs.map((config) => withAbsoluteTarget(config, '/')),
    mounts: sortedBy(mounts.map(canonicalMount), ({ target }) => target),
    hosts: sortedBy(hosts, (line) => line.slice(line.indexOf(' '))),
    capabilityAdd: canonicalCapabilities(capabilityAdd),
    // Adding a capability overrides dropping it.
    capabilityDrop: canonicalCapabilities(
      capabilityDrop.filter((name) => name === 'ALL' || !capabilityAdd.includes(name)),
    ),
    privileges: privileges ?? Privileges.create(),
  });
  const { task } = withTask(container, {
    networks: networks.map((network) => ({ ...network, aliases: network.aliases.toSorted() })),
    restart: restart && { ...restart, window: restart.window ?? ZERO },
    resources: resources && {
      ...resources,
      limits: resources.limits ?? Resources.create(),
      reservations: resources.reservations ?? Resources.create(),
    },
  });
  return TaskSpec.decode(TaskSpec.encode(task));
}

const withoutPlacement = (task: TaskSpec): TaskSpec => ({ ...task, placement: undefined });

/**
 * The desired spec, with the stored form of its task if that means the same. Placement is compared by
 * itself, because changing it alone leaves running the tasks that still fit.
 */
function keepStoredTask(desired: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  if (stored.task.runtime?.case !== 'container') return desired;
  const [now, before] = [canonicalTask(desired), canonicalTask(stored)];
  if (!deepEqual(withoutPlacement(now), withoutPlacement(before))) return desired;
  const { placement } = deepEqual(now.placement, before.placement) ? stored.task : desired.task;
  return { ...desired, task: { ...stored.task, placement } };
}

const canonicalEndpoint = ({ endpoint = EndpointSpec.create() }: ServiceSpec): EndpointSpec => ({
  ...endpoint,
  ports: sortedBy(endpoint.ports, ({ publishedPort, targetPort, protocol, publishMode }) =>
    [publishedPort, targetPort, protocol, publishMode].join(' '),
  ),
});

/** The desired spec, with the stored form of each part that means the same and would replace tasks. */
export function keepStoredForm(desired: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  const isSameEndpoint = deepEqual(canonicalEndpoint(desired), canonicalEndpoint(stored));
  const { endpoint } = isSameEndpoint ? stored : desired;
  return { ...keepStoredTask(desired, stored), endpoint };
}
