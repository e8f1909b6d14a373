/**
 * Corrects the MAC addresses of a running container (rule DOC22). Older workers attached a container's
 * further networks with a call whose MAC address Docker 28 ignores, so other hosts cannot reach it there.
 */
import type Docker from 'dockerode';
import { run } from '../../../../../shared/host/run.ts';
import { taskName } from '../../../../../shared/model/names.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import type { ExecutorLog } from '../../../../../shared/host/tasks/output.ts';
import { callOptional } from '../../../../../shared/host/docker/calls.ts';
import {
  bridgeName,
  endpointSettings,
  networkSettings,
} from '../../../../../shared/host/docker/network-settings.ts';

const LIMITS = { timeoutMs: 60_000 };

/** With `arp_notify`, the kernel announces the new address to the containers on the same bridge. */
const SET_ADDRESS =
  'echo 1 > "/proc/sys/net/ipv4/conf/$1/arp_notify"; exec ip link set dev "$1" address "$2"';

/** A failure is logged: the container keeps running as it was. */
export async function repairMacAddresses(
  { docker, log }: { readonly docker: Docker; readonly log: ExecutorLog },
  task: Task,
  cancellation: Cancellation,
): Promise<void> {
  const further = networkSettings(task).bridges.slice(1);
  if (further.length === 0) return;
  const container = docker.getContainer(taskName(task));
  const found = await callOptional(async () => container.inspect(), cancellation);
  if (found?.State.Running !== true) return;
  const { Networks, SandboxKey } = found.NetworkSettings;
  for (const attachment of further) {
    const actual = Networks[bridgeName(attachment)]?.MacAddress ?? '';
    const wanted = endpointSettings(task, attachment).MacAddress ?? actual;
    if (actual === '' || actual === wanted) continue;
    const fields = { taskId: task.id, network: attachment.network?.spec.annotations.name };
    try {
      const isChanged = await replaceAddress(SandboxKey, actual, wanted);
      if (isChanged) log.info(fields, 'corrected the MAC address of a container');
    } catch (error) {
      log.warn(
        { ...fields, error: error instanceof Error ? error.message : String(error) },
        'cannot correct the MAC address of a container, so other hosts cannot reach it on this ' +
          'network; run "skein service update --force" on its service',
      );
    }
  }
}

/** False if no interface has the old address: the engine still reports it after a repair. */
async function replaceAddress(namespace: string, old: string, wanted: string): Promise<boolean> {
  const inside = (...words: readonly string[]) =>
    run('nsenter', [`--net=${namespace}`, ...words], LIMITS);
  const stdout = await inside('ip', '-o', 'link');
  const line = stdout.split('\n').find((each) => each.includes(`link/ether ${old} `));
  const device = /^\d+: ([^:@]+)/.exec(line ?? '')?.[1];
  if (device === undefined) return false;
  await inside('sh', '-c', SET_ADDRESS, 'sh', device, wanted);
  return true;
}
