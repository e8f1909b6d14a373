/** The host access of a service, for `service inspect --pretty`. */
import { accessOf } from '../../../shared/spec/host-access.ts';
import { deviceText, requestText } from '../../../shared/spec/syntax/devices.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { entry, section } from './pretty.ts';

export function hostAccessLines(spec: ServiceSpec): readonly string[] {
  const { privileged, pid, ipc, userns, network, cpuset, devices, requests } = accessOf(spec);
  return section('Host Access', [
    ...entry(1, 'Privileged', privileged),
    ...entry(1, 'PID Mode', pid),
    ...entry(1, 'IPC Mode', ipc),
    ...entry(1, 'Userns Mode', userns),
    ...entry(1, 'Network Mode', network),
    ...entry(1, 'Cpuset', cpuset),
    ...devices.flatMap((device) => entry(1, 'Device', deviceText(device))),
    ...requests.flatMap((request) => entry(1, 'GPUs', requestText(request))),
  ]);
}
