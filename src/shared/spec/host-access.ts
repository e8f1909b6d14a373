/** The values and lists of the service model that give a service access to its host. */
import {
  type Device,
  type DeviceRequest,
  HOST_ACCESS_CONSTRAINT,
  type HostAccess,
  hostAccessOf,
  hostLabelsOf,
  type HostSetting,
  isHostLabel,
  requestLabel,
  settingProblem,
  usesHostAccess,
} from '../model/tasks/host-access.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { containerOf, withContainer, withPlacement } from './edit.ts';
import type { List } from './lists.ts';
import { deviceOf, deviceText, gpusOf } from './syntax/devices.ts';
import { booleanOf, SyntaxProblem } from './syntax/problem.ts';
import type { Value } from './values.ts';

export const accessOf = (spec: ServiceSpec): HostAccess => hostAccessOf(containerOf(spec).labels);

/** Also adds the constraint that the labels need, or removes it with the last of them. */
function withAccess(spec: ServiceSpec, change: Partial<HostAccess>): ServiceSpec {
  const before = hostLabelsOf(accessOf(spec));
  const after = hostLabelsOf({ ...accessOf(spec), ...change });
  if (!usesHostAccess(before) && !usesHostAccess(after)) return spec;
  // Labels of a newer version are kept.
  const others = Object.entries(containerOf(spec).labels).filter(
    ([key]) => !isHostLabel(key) || !(key in before),
  );
  const labels = { ...Object.fromEntries(others), ...after };
  const written = spec.task.placement?.constraints ?? [];
  const constraints = usesHostAccess(labels)
    ? [...new Set([...written, HOST_ACCESS_CONSTRAINT])]
    : written.filter((each) => each !== HOST_ACCESS_CONSTRAINT);
  return withPlacement(withContainer(spec, { labels }), { constraints });
}

/** An empty text removes the setting. */
const setting = (name: HostSetting): Value<string> => ({
  read: (text) => {
    const problem = text === '' ? undefined : settingProblem(name, text);
    if (problem !== undefined) throw new SyntaxProblem(problem);
    return text;
  },
  set: (spec, value) => withAccess(spec, { [name]: value }),
});

const privileged: Value<boolean> = {
  read: booleanOf,
  set: (spec, isOn) => withAccess(spec, { privileged: isOn ? 'true' : '' }),
};

/** Replaces all device requests. */
const gpus: Value<readonly DeviceRequest[]> = {
  read: (text) => (text === '' ? [] : [gpusOf(text)]),
  set: (spec, requests) => withAccess(spec, { requests }),
};

export const HOST_VALUES = {
  privileged,
  pid: setting('pid'),
  ipc: setting('ipc'),
  userns: setting('userns'),
  network: setting('network'),
  cpuset: setting('cpuset'),
  gpus,
} as const;

export const DEVICES: List<Device> = {
  read: (text) => [deviceOf(text)],
  get: (spec) => accessOf(spec).devices,
  set: (spec, devices) => withAccess(spec, { devices }),
  key: ({ target }) => target,
  means: (device, text) => [device.source, device.target, deviceText(device)].includes(text),
  isGivenOnce: true,
};

export const DEVICE_REQUESTS: List<DeviceRequest> = {
  read: gpus.read,
  get: (spec) => accessOf(spec).requests,
  set: gpus.set,
  key: requestLabel,
};
