/** Warnings about data outside named volumes: in bind mounts and in anonymous volumes (BIND7, ANON4). */
import type { Cluster } from '../cluster.ts';
import { skeinCommand } from '../diagnosis.ts';
import { replacesRunningTasks } from '../../model/dirty.ts';
import {
  BIND_LABEL,
  bindModeOf,
  dataBindsOf,
  isSameContainer,
  protectionText,
} from '../../model/node-data.ts';
import { isStopped } from '../../model/stopped.ts';
import { Code, unless } from '../../rpc/errors.ts';
import type { AnonymousVolume, ServiceData } from '../../wire/gen/mounts.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { UpdateConfigUpdateOrder } from '../../wire/gen/types.ts';

type Clients = Pick<Cluster, 'mounts'>;

/** Undefined if the manager keeps no such records. */
export const listServiceData = async ({ mounts }: Clients) =>
  (await unless(Code.UNIMPLEMENTED, mounts.ListServiceData({})))?.services;

function whereKept({ service }: ServiceData, { target, inside }: AnonymousVolume): string {
  const outer = inside.startsWith('/') ? `the bind mount ${inside}` : `volume ${inside}`;
  const nested = inside === '' ? '' : `, not in ${outer}`;
  return `service ${service} keeps ${target} in an anonymous volume${nested}`;
}

export const anonymousNotes = (data: ServiceData, fate: string): readonly string[] =>
  data.anonymousVolumes.map(
    (volume) =>
      `${whereKept(data, volume)}. ${fate}. ${protectionText(data.service, volume.target)}`,
  );

const leftBehindNotes = ({ service, directories, isChosen, stays }: ServiceData): string[] =>
  directories
    .filter(({ leftOn }) => leftOn !== '' && (stays || !isChosen))
    .map(
      ({ path, hostname, leftOn }) =>
        `service ${service} started on node ${hostname} without the data of the bind mount ${path}, ` +
        `which is on node ${leftOn}. To return to that data: ${stays ? '' : `${pinCommand(service)}, then `}` +
        skeinCommand('volume', 'adopt', `${path}@${hostname}`, leftOn),
    );

export const pinCommand = (service: string): string =>
  skeinCommand('service', 'update', '--label-add', `${BIND_LABEL}=pinned`, service);

function directoryNotes(data: ServiceData, { mode }: ServiceSpec): readonly string[] {
  const { service, stays, isChosen, directories } = data;
  const isScaled = mode?.case === 'replicated' && mode.value.replicas > 1n;
  return directories.flatMap(({ path, hostname }) => {
    if (stays && isScaled) {
      return (
        `only one replica of service ${service} stays with the bind mount ${path} on node ` +
        `${hostname}; replicas on other nodes use the directory of their own node`
      );
    }
    if (stays || isChosen || isScaled) return [];
    return (
      `service ${service} writes to the bind mount ${path} on node ${hostname}, and may start on ` +
      `another node without that data. To keep it there, set "x-skein: { bind_mounts: pinned }" or run: ${pinCommand(service)}`
    );
  });
}

function untrackedNotes(spec: ServiceSpec): readonly string[] {
  const { mode, task, annotations } = spec;
  if (mode?.case !== 'replicated' || mode.value.replicas > 1n || bindModeOf(spec) !== undefined)
    return [];
  return dataBindsOf(task)
    .filter(({ readonly }) => !readonly)
    .map(
      ({ source }) =>
        `service ${annotations.name} may start on another node without the data of the bind mount ` +
        `${source}, because this manager does not track bind mounts. Upgrade the managers, or use a placement constraint`,
    );
}

const hasNoReplicas = ({ mode }: ServiceSpec): boolean =>
  mode?.case === 'replicated' && mode.value.replicas === 0n;

const DISCARDED = 'This change discards that data';
const AT_RISK =
  'That data is not backed up, and is lost when the service is updated, stopped or removed, or starts on another node, as during a reboot';

const lossNotes = (data: ServiceData, fate: string): readonly string[] =>
  data.nodeIds.length === 0 ? [] : anonymousNotes(data, fate);

const NOTES = {
  /** After services were created or updated. */
  deploy: (data, spec) => [
    ...leftBehindNotes(data),
    ...directoryNotes(data, spec),
    ...anonymousNotes(data, AT_RISK),
  ],
  scale: (data, spec) =>
    hasNoReplicas(spec) ? anonymousNotes(data, DISCARDED) : directoryNotes(data, spec),
  /** Beside a list of tasks. */
  tasks: leftBehindNotes,
  discard: (data) => lossNotes(data, DISCARDED),
  remove: (data) => lossNotes(data, 'Removing the service deletes that data'),
} satisfies Record<string, (data: ServiceData, spec: ServiceSpec) => readonly string[]>;

const mayHaveData = (spec: ServiceSpec): boolean =>
  dataBindsOf(spec.task).length > 0 || hasNoReplicas(spec);

export async function dataWarnings(
  clients: Clients,
  specs: readonly ServiceSpec[],
  occasion: keyof typeof NOTES,
): Promise<readonly string[]> {
  // Most services have no bind mounts, so these frequent commands rarely need the call.
  const isFrequent = occasion === 'scale' || occasion === 'tasks';
  if (specs.length === 0 || (isFrequent && !specs.some(mayHaveData))) return [];
  const all = await listServiceData(clients);
  if (all === undefined) return occasion === 'deploy' ? specs.flatMap(untrackedNotes) : [];
  const byName = new Map(all.map((data) => [data.service, data]));
  return specs.flatMap((spec) => {
    const data = byName.get(spec.annotations.name);
    return data === undefined ? [] : NOTES[occasion](data, spec);
  });
}

/** Whether the update starts its tasks with new anonymous volumes. */
export const discardsVolumes = (from: ServiceSpec, to: ServiceSpec): boolean =>
  !isSameContainer(from.task, to.task) ||
  isStopped(to) ||
  hasNoReplicas(to) ||
  (to.update?.order === UpdateConfigUpdateOrder.START_FIRST && replacesRunningTasks(from, to));
