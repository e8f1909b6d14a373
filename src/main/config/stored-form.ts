/**
 * Docker versions and clients store the same task in different forms: with a default written out, as an
 * empty message, or not at all. Tasks are replaced whenever the stored form changes, so a deploy must not
 * rewrite one form as another.
 */
import { deepEqual } from '../../shared/kit/deep-equal.ts';
import { withDefaults } from '../../shared/model/service-defaults.ts';
import { durationOf } from '../../shared/model/time.ts';
import { type ServiceSpec, TaskSpec } from '../../shared/wire/gen/specs.ts';
import {
  HealthConfig,
  type Mount,
  MountTmpfsOptions,
  MountType,
  MountVolumeOptions,
  Privileges,
  Resources,
} from '../../shared/wire/gen/types.ts';
import { containerOf, withContainer, withTask } from '../spec/edit.ts';

const ZERO = durationOf(0);

/** Docker stores tmpfs options as JSON, also when there are none. */
const NO_OPTIONS: ReadonlySet<string> = new Set(['null', '[]']);

function canonicalMount(mount: Mount): Mount {
  if (mount.type === MountType.VOLUME) {
    return { ...mount, volumeOptions: mount.volumeOptions ?? MountVolumeOptions.create() };
  }
  if (mount.type !== MountType.TMPFS) return mount;
  const tmpfs = mount.tmpfsOptions ?? MountTmpfsOptions.create();
  const options = NO_OPTIONS.has(tmpfs.options) ? '' : tmpfs.options;
  return { ...mount, tmpfsOptions: { ...tmpfs, options } };
}

/** A zero duration inherits the image's value, as an absent one does. */
const canonicalHealth = (health = HealthConfig.create()): HealthConfig => ({
  ...health,
  interval: health.interval ?? ZERO,
  timeout: health.timeout ?? ZERO,
  startPeriod: health.startPeriod ?? ZERO,
  startInterval: health.startInterval ?? ZERO,
});

/** The task spec with every default written out. */
function canonicalTask(written: ServiceSpec): TaskSpec {
  const spec = withDefaults(written);
  const { healthcheck, mounts, privileges } = containerOf(spec);
  const { resources, restart } = spec.task;
  const container = withContainer(spec, {
    healthcheck: canonicalHealth(healthcheck),
    mounts: mounts.map(canonicalMount),
    privileges: privileges ?? Privileges.create(),
  });
  const { task } = withTask(container, {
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
export function keepStoredForm(desired: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  if (stored.task.runtime?.case !== 'container') return desired;
  const [now, before] = [canonicalTask(desired), canonicalTask(stored)];
  if (!deepEqual(withoutPlacement(now), withoutPlacement(before))) return desired;
  const { placement } = deepEqual(now.placement, before.placement) ? stored.task : desired.task;
  return { ...desired, task: { ...stored.task, placement } };
}
