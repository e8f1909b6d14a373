/** The warnings of a deploy, as data. The CLI and the console show all of them. */
import type { Cluster } from '../cluster.ts';
import { virtualIpWarning } from '../diagnose-virtual-ips.ts';
import { isGone } from '../outage.ts';
import { portTexts, unservedPorts } from '../published-ports.ts';
import { openPorts, socketNotes } from './cautions.ts';
import { deployedDataNotes, plannedDiscardNotes } from './data-warnings.ts';
import { driverChangesIn } from './driver-changes.ts';
import type { DesiredStack, Plan } from './steps.ts';
import {
  leftBehind,
  looseHint,
  protectionNotes,
  scaledPastOne,
  startFirst,
  volumeNotes,
  volumesOf,
} from './volume-warnings.ts';

/** The text can contain names from users and nodes, so escape it before display. */
export type Warning = { readonly level: 'Warning' | 'Note'; readonly text: string };

export const leveled = (level: Warning['level'], texts: readonly string[]): readonly Warning[] =>
  texts.map((text) => ({ level, text }));

/** For a check after a change is stored: a manager that restarts just then must not fail the command. */
export async function unlessGone(
  subject: string,
  read: () => Promise<readonly Warning[]>,
): Promise<readonly Warning[]> {
  try {
    return await read();
  } catch (error) {
    if (!isGone(error)) throw error;
    const text = `the change is stored, but its ${subject} were not checked: ${error.message}`;
    return [{ level: 'Warning', text }];
  }
}

/** One function for each step of a deploy, because the cluster knows more after each. */
export const deployWarnings = (
  cluster: Cluster,
  { services, volumeProtections = [] }: Pick<DesiredStack, 'services'> & Partial<DesiredStack>,
) => ({
  /** @throws ClientError `refused` if a port with an address would be open on all addresses */
  beforeApply: async (plan: Plan): Promise<readonly Warning[]> => [
    ...leveled('Warning', [...(plan.warnings ?? []), ...(await openPorts(cluster, services))]),
    ...leveled('Note', socketNotes(services)),
    ...leveled('Warning', await driverChangesIn(cluster.control, services)),
    ...leveled('Warning', await plannedDiscardNotes(cluster, plan)),
  ],
  /** Waits for the published ports to open, unless the caller reports them itself. */
  afterApply: (serviceIds: readonly string[], { skipPorts = false } = {}) =>
    unlessGone('ports and virtual IPs', async () => {
      const ports = skipPorts ? [] : await portWarnings(cluster, serviceIds);
      const virtualIps = await virtualIpWarning(cluster.control, serviceIds);
      return leveled('Warning', ports.concat(virtualIps ?? []));
    }),
  /** A new volume has no record until its first task is placed. */
  afterRollout: () =>
    unlessGone('volumes', async () => {
      const volumes = await volumesOf(
        cluster,
        services,
        volumeProtections.map(({ name }) => name),
      );
      return [
        ...leveled(
          'Warning',
          volumeNotes(volumes, services, leftBehind, scaledPastOne, startFirst),
        ),
        ...leveled('Note', volumeNotes(volumes, services, looseHint)),
        ...leveled('Warning', await deployedDataNotes(cluster, services)),
        ...leveled('Warning', [...new Set(volumes.flatMap(protectionNotes))]),
      ];
    }),
});

async function portWarnings(cluster: Cluster, serviceIds: readonly string[]): Promise<string[]> {
  const unserved = await unservedPorts(cluster, serviceIds);
  return [...Map.groupBy(unserved, ({ service }) => service)].map(([service, ports]) => {
    const list = portTexts(
      service,
      ports.map(({ port }) => port),
    ).join(', ');
    const reasons = [...new Set(ports.map(({ problem }) => problem))].filter((p) => p !== '');
    const why = reasons.length > 0 ? reasons.join('; ') : 'no node in the cluster serves them';
    return `published ports of service ${service.spec.annotations.name} are not served (${list}): ${why}`;
  });
}
