/** Warnings about volumes with driver options, which Skein does not track. */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Driver, MountType } from '../../wire/gen/types.ts';
import { containerOf } from '../../spec/edit.ts';

/** The named volumes of a spec, each with the driver that a node would create it with. */
const driversOf = (spec: ServiceSpec): readonly (readonly [string, Driver])[] =>
  containerOf(spec)
    .mounts.filter(({ type, source }) => type === MountType.VOLUME && source !== '')
    .map(({ source, volumeOptions }) => {
      const { name = '', options = {} } = volumeOptions?.driverConfig ?? {};
      return [source, { name: name === '' ? 'local' : name, options }];
    });

/** An engine ignores the driver options of a mount whose volume exists (VAPI14). @param updates pairs of the stored and the new spec */
export function driverChangeNotes(
  updates: readonly (readonly [ServiceSpec, ServiceSpec])[],
): readonly string[] {
  const changed = updates.flatMap(([old, spec]) => {
    const before = driversOf(old);
    return driversOf(spec).flatMap(([volume, driver]) => {
      const drivers = before.filter(([name]) => name === volume);
      return drivers.length > 0 && drivers.every(([, each]) => !deepEqual(each, driver))
        ? volume
        : [];
    });
  });
  return [...new Set(changed)].map(
    (volume) =>
      `the new driver or driver options of volume ${volume} do not apply on nodes that already ` +
      `have it: tasks there keep using the old data. Give the volume a new name`,
  );
}
