/** Warnings about data outside named volumes: in bind mounts and in anonymous volumes (BIND7, ANON4). */
import type { Cluster } from '../cluster.ts';
import { decodeSpec, type Plan } from './steps.ts';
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
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { UpdateConfigUpdateOrder } from '../../wire/gen/types.ts';

type Clients = Pick<Cluster, 'mounts'>;

/** Undefined if the manager keeps no such records. */
export async function listServiceData({
  mounts,
}: Clients): Promise<readonly ServiceData[] | undefined> {
  return (await unless(Code.UNIMPLEMENTED, mounts.ListServiceData({})))?.services;
}

async function notesOn(
  clients: Clients,
  specs: readonly ServiceSpec[],
  notesOf: (data: ServiceData, spec: ServiceSpec) => readonly string[],
  withoutRecords: (spec: ServiceSpec) => readonly string[] = () => [],
): Promise<readonly string[]> {
  if (specs.length === 0) return [];
  const all = await listServiceData(clients);
  const byName = new Map(all?.map((data) => [data.service, data]));
  return specs.flatMap((spec) => {
    const data = byName.get(spec.annotations.name);
    if (data !== undefined) return notesOf(data, spec);
    return all === undefined ? withoutRecords(spec) : [];
  });
}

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

/** After services were created or updated. */
export const deployedDataNotes = (
  clients: Clients,
  specs: readonly ServiceSpec[],
): Promise<readonly string[]> =>
  notesOn(
    clients,
    specs,
    (data, spec) => [
      ...leftBehindNotes(data),
      ...directoryNotes(data, spec),
      ...anonymousNotes(
        data,
        'That data is not backed up, and is lost when the service is updated, stopped or removed, or starts on another node, as during a reboot',
      ),
    ],
    untrackedNotes,
  );

const hasNoReplicas = ({ mode }: ServiceSpec): boolean =>
  mode?.case === 'replicated' && mode.value.replicas === 0n;

const DISCARDED = 'This change discards that data';

export const scaledDataNotes = (
  clients: Clients,
  specs: readonly ServiceSpec[],
): Promise<readonly string[]> =>
  notesOn(
    clients,
    specs.filter((spec) => hasNoReplicas(spec) || dataBindsOf(spec.task).length > 0),
    (data, spec) =>
      hasNoReplicas(spec) ? anonymousNotes(data, DISCARDED) : directoryNotes(data, spec),
  );

/** Before the services are removed. */
export const removedDataNotes = (
  clients: Clients,
  specs: readonly ServiceSpec[],
): Promise<readonly string[]> =>
  notesOn(clients, specs, (data) =>
    data.nodeIds.length === 0 ? [] : anonymousNotes(data, 'Removing the service deletes that data'),
  );

/** Beside a list of tasks. */
export const leftDataNotes = (
  clients: Clients,
  specs: readonly ServiceSpec[],
): Promise<readonly string[]> =>
  notesOn(
    clients,
    specs.filter(({ task }) => dataBindsOf(task).length > 0),
    leftBehindNotes,
  );

const discardsVolumes = (from: ServiceSpec, to: ServiceSpec): boolean =>
  !isSameContainer(from.task, to.task) ||
  isStopped(to) ||
  hasNoReplicas(to) ||
  (to.update?.order === UpdateConfigUpdateOrder.START_FIRST && replacesRunningTasks(from, to));

/** Before these specs replace the stored ones. */
export function discardNotes(
  clients: Clients,
  stored: readonly ServiceSpec[],
  specs: readonly ServiceSpec[],
): Promise<readonly string[]> {
  const byName = new Map(stored.map((spec) => [spec.annotations.name, spec]));
  const replaced = specs.filter((spec) => {
    const old = byName.get(spec.annotations.name);
    return old !== undefined && discardsVolumes(old, spec);
  });
  return notesOn(clients, replaced, (data) =>
    data.nodeIds.length === 0 ? [] : anonymousNotes(data, DISCARDED),
  );
}

/** The same for a plan, whose steps have the specs as they will be stored. */
export async function plannedDiscardNotes(
  cluster: Cluster,
  { steps }: Plan,
): Promise<readonly string[]> {
  const specs = steps.flatMap((step) =>
    step.op === 'update' ? [decodeSpec(ServiceSpec, step.spec)] : [],
  );
  const removedIds = steps.flatMap((step) =>
    step.op === 'remove' && step.kind === 'service' ? step.id : [],
  );
  if (specs.length + removedIds.length === 0) return [];
  const { services } = await cluster.control.ListServices({});
  const stored = services.map(({ spec }) => spec);
  const removed = services.filter(({ id }) => removedIds.includes(id)).map(({ spec }) => spec);
  return [
    ...(await discardNotes(cluster, stored, specs)),
    ...(await removedDataNotes(cluster, removed)),
  ];
}
