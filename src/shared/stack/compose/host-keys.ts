/** The Compose keys that give a service access to its host. */
import type { Device, DeviceRequest } from '../../model/tasks/host-access.ts';
import { containerOf, withContainer } from '../../spec/edit.ts';
import { DEVICE_REQUESTS, DEVICES, HOST_VALUES } from '../../spec/host-access.ts';
import { countOf, deviceFrom, gpusFrom, requestFrom } from '../../spec/syntax/devices.ts';
import { mapOf } from '../../spec/syntax/fields.ts';
import { MountType } from '../../wire/gen/types.ts';
import {
  amount,
  either,
  flag,
  isNames,
  keys,
  list,
  names,
  orNothing,
  type Output,
  text,
  word,
} from '../source/shapes.ts';
import type { SpecWriter } from '../spec-writer.ts';
import { type DirectKey, directKey } from './direct-key.ts';

const deviceKeys = keys({ source: text(), target: text(), permissions: text() }, ['source']);
const device = either({ text: text(), entries: deviceKeys }, 'a device such as /dev/ttyUSB0');

const devicesOf = (written: Output<typeof device>): readonly Device[] =>
  typeof written === 'string' ? DEVICES.read(written) : [deviceFrom(written)];

const options = either({ list: list(text()), entries: names(text()) }, 'NAME: VALUE');
const requestParts = {
  driver: text(),
  count: amount,
  device_ids: list(text()),
  capabilities: list(text()),
  options,
};
const gpus = either({ text: word('all', ''), list: list(keys(requestParts)) }, 'all, or a list');
const reservation = keys(requestParts, ['capabilities']);

const present = (items: readonly (string | undefined)[] = []): readonly string[] =>
  items.filter((item) => item !== undefined);

function addRequests(
  writer: SpecWriter,
  written: readonly (Output<typeof reservation> | undefined)[],
  from: typeof requestFrom,
): void {
  const read = (each: Output<typeof reservation>): readonly DeviceRequest[] => {
    const count = each.count === undefined ? undefined : countOf(each.count);
    const ids = present(each.device_ids);
    // `count: ${GPUS:-0}` is a way to switch GPUs off.
    if (count === 0 && ids.length === 0) return [];
    const pairs = isNames<string>(each.options)
      ? [...each.options].map((pair) => pair.join('='))
      : present(each.options);
    const capabilities = present(each.capabilities);
    return [from({ driver: each.driver, count, ids, capabilities, options: mapOf(pairs) })];
  };
  writer.add(DEVICE_REQUESTS, writer.items(written, [], read));
}

/** `service:db` or `container:db`. These are read in joins.ts. */
export const joinsContainer = (mode: string): boolean => /^(?:service|container):/.test(mode);

const setting = (name: 'pid' | 'ipc' | 'userns' | 'cpuset'): DirectKey =>
  directKey(orNothing(text()), (writer, value) => {
    const isJoin = (name === 'pid' || name === 'ipc') && joinsContainer(value ?? '');
    if (value === null || isJoin) return;
    writer.set(HOST_VALUES[name], value);
    if (name === 'ipc' && value === 'host') writer.edit([], withSharedShm);
  });

/** `shm_size` becomes a tmpfs, which would hide the shared /dev/shm. Docker ignores the size in these modes. */
export function withSharedShm(spec: SpecWriter['spec']): SpecWriter['spec'] {
  const mounts = containerOf(spec).mounts.filter(
    ({ type, target }) => type !== MountType.TMPFS || target !== '/dev/shm',
  );
  return withContainer(spec, { mounts });
}

export const HOST_KEYS: Readonly<Record<string, DirectKey>> = {
  privileged: directKey(orNothing(flag), (writer, isOn) =>
    writer.set(HOST_VALUES.privileged, isOn ?? false),
  ),
  pid: setting('pid'),
  ipc: setting('ipc'),
  userns_mode: setting('userns'),
  cpuset: setting('cpuset'),
  // The other modes are networks of the cluster.
  network_mode: directKey(orNothing(text()), (writer, mode) => {
    if (mode === 'none') writer.set(HOST_VALUES.network, mode);
  }),
  devices: directKey(list(device), (writer, devices) =>
    writer.add(DEVICES, writer.items(devices, [], devicesOf)),
  ),
  gpus: directKey(gpus, (writer, value) => {
    if (value !== '') addRequests(writer, value === 'all' ? [{}] : value, gpusFrom);
  }),
  'deploy.resources.reservations.devices': directKey(list(reservation), (writer, value) =>
    addRequests(writer, value, requestFrom),
  ),
};
