/** Warns when a volume keeps its name but gets another driver or other driver options (VAPI14). */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Driver, MountType } from '../../wire/gen/types.ts';
import { containerOf } from '../../spec/edit.ts';
import type { Control } from '../cluster.ts';

/** The named volumes of a spec, each with the driver that a node would create it with. */
const driversOf = (spec: ServiceSpec): readonly (readonly [string, Driver])[] =>
  containerOf(spec)
    .mounts.filter(({ type, source }) => type === MountType.VOLUME && source !== '')
    .map(({ source, volumeOptions }) => {
      const { name = '', options = {} } = volumeOptions?.driverConfig ?? {};
      return [source, { name: name === '' ? 'local' : name, options }];
    });

/** An engine ignores the driver options of a mount whose volume exists. */
export function driverChangeNotes(
  stored: readonly ServiceSpec[],
  specs: readonly ServiceSpec[],
): readonly string[] {
  const byName = new Map(stored.map((spec) => [spec.annotations.name, spec]));
  const changed = specs.flatMap((spec) => {
    const old = byName.get(spec.annotations.name);
    const before = old === undefined ? [] : driversOf(old);
    const isChanged = ([volume, driver]: readonly [string, Driver]): boolean => {
      const drivers = before.filter(([name]) => name === volume);
      return drivers.length > 0 && drivers.every(([, each]) => !deepEqual(each, driver));
    };
    return driversOf(spec)
      .filter(isChanged)
      .map(([volume]) => volume);
  });
  return [...new Set(changed)].map(
    (volume) =>
      `the new driver or driver options of volume ${volume} do not apply on nodes that already ` +
      `have it: tasks there keep using the old data. Give the volume a new name`,
  );
}

/** Before these specs are applied. */
export async function driverChangesIn(
  control: Control,
  specs: readonly ServiceSpec[],
): Promise<readonly string[]> {
  if (specs.every((spec) => driversOf(spec).length === 0)) return [];
  const { services } = await control.ListServices({});
  return driverChangeNotes(
    services.map(({ spec }) => spec),
    specs,
  );
}
