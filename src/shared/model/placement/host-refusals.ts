/** What a node's `--refuse` flag covers. Placement and the node itself both use this. */
import type { ContainerSpec } from '../../wire/gen/specs.ts';
import {
  PrivilegesAppArmorOptsAppArmorMode as AppArmorMode,
  PrivilegesSeccompOptsSeccompMode as SeccompMode,
} from '../../wire/gen/types.ts';
import { hostAccessOf } from '../tasks/host-access.ts';

export const REFUSABLE = ['privileged', 'devices'] as const;
export type Refusable = (typeof REFUSABLE)[number];

/** Whether Docker gives a container this capability unless it is dropped. */
export const isDefaultCapability = (name: string): boolean =>
  /^(?:CAP_)?(?:AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|KILL|MKNOD|NET_BIND_SERVICE|NET_RAW|SETFCAP|SETGID|SETPCAP|SETUID|SYS_CHROOT)$/i.test(
    name,
  );

/** These only affect scheduling and paging. */
const TUNING_CAPABILITY = /^(?:CAP_)?(?:IPC_LOCK|SYS_NICE)$/i;

/** The first of a container's settings that falls under each refusal, as Compose writes it. */
export function refusableIn(container: ContainerSpec): Record<Refusable, string | undefined> {
  const { privileged, pid, ipc, userns, devices, requests } = hostAccessOf(container.labels);
  // A privileged container has all devices.
  if (privileged !== '') return { privileged: 'privileged', devices: 'privileged' };
  const { seccomp, apparmor, selinuxContext: selinux } = container.privileges ?? {};
  const capability = container.capabilityAdd.find(
    (name) => !isDefaultCapability(name) && !TUNING_CAPABILITY.test(name),
  );
  const { disable = false, user = '', role = '', type = '', level = '' } = selinux ?? {};
  const settings: readonly (readonly [isUsed: boolean, name: string])[] = [
    [pid === 'host', 'pid: host'],
    [ipc === 'host', 'ipc: host'],
    [userns === 'host', 'userns_mode: host'],
    [capability !== undefined, `cap_add: ${capability}`],
    [seccomp !== undefined && seccomp.mode !== SeccompMode.DEFAULT, 'security_opt: seccomp'],
    [apparmor?.mode === AppArmorMode.DISABLED, 'security_opt: apparmor'],
    [disable || user + role + type + level !== '', 'security_opt: label'],
  ];
  return {
    privileged: settings.find(([isUsed]) => isUsed)?.[1],
    devices: devices[0]?.source ?? (requests.length > 0 ? 'gpus' : undefined),
  };
}
