/** A task's host access in the engine's terms. */
import type Docker from 'dockerode';
import {
  hostAccessOf,
  hostLabelProblems,
  hostSetting,
  isCdiName,
} from '../../../../shared/model/tasks/host-access.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import { call } from '../../../../shared/host/docker/calls.ts';
import type { HostInfo } from './host-inventory.ts';

/** @throws FatalError for labels that are not valid, which a Docker Engine as leader stores unchecked */
export function hostSettings({ labels }: ContainerSpec): Docker.HostConfig {
  for (const problem of hostLabelProblems(labels)) throw new FatalError(problem);
  const { privileged, pid, ipc, userns, cpuset, devices, requests } = hostAccessOf(labels);
  const files = devices.filter(({ source }) => !isCdiName(source));
  const cdiNames = devices.map(({ source }) => source).filter(isCdiName);
  const DeviceRequests = [
    ...requests.map(({ driver, count, ids, capabilities, options }) => ({
      Driver: driver,
      Count: count,
      DeviceIDs: [...ids],
      // The outer list holds alternatives.
      Capabilities: capabilities.length === 0 ? [] : [[...capabilities]],
      Options: { ...options },
    })),
    ...(cdiNames.length === 0 ? [] : [{ Driver: 'cdi', DeviceIDs: cdiNames }]),
  ];
  return {
    ...(privileged !== '' && { Privileged: true }),
    // The modes that name a service are replaced when the container is created (joins.ts).
    ...(pid !== '' && { PidMode: pid }),
    ...(ipc !== '' && { IpcMode: ipc }),
    ...(userns !== '' && { UsernsMode: userns }),
    ...(cpuset !== '' && { CpusetCpus: cpuset }),
    ...(DeviceRequests.length > 0 && { DeviceRequests }),
    ...(files.length > 0 && {
      Devices: files.map(({ source, target, permissions }) => ({
        PathOnHost: source,
        PathInContainer: target,
        CgroupPermissions: permissions,
      })),
    }),
  };
}

/** An engine without the cpuset controller would drop the setting and run the container anyway. */
export async function requireCpuset(
  docker: Docker,
  { labels }: ContainerSpec,
  cancellation: Cancellation,
): Promise<void> {
  if (hostSetting(labels, 'cpuset') === '') return;
  const info: HostInfo = await call(() => docker.info(), cancellation);
  if (info.CPUSet === true) return;
  throw new FatalError(
    "cannot apply cpuset: this node's Docker Engine has no cpuset cgroup controller",
  );
}
