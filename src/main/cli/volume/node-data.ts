/** Warnings about data outside named volumes: in bind mounts and in anonymous volumes (BIND7, ANON4). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { decodeSpec, type Plan } from '../../../shared/client/deploy/steps.ts';
import { skeinCommand } from '../../../shared/client/diagnosis.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import { replacesRunningTasks } from '../../../shared/model/dirty.ts';
import {
  BIND_LABEL,
  bindModeOf,
  dataBindsOf,
  isSameContainer,
  protectionText,
} from '../../../shared/model/node-data.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { AnonymousVolume, ServiceData } from '../../../shared/wire/gen/mounts.ts';
import { NodeSpecAvailability, ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { UpdateConfigUpdateOrder } from '../../../shared/wire/gen/types.ts';
import { CommandError } from '../command-error.ts';

type Clients = Pick<Cluster, 'mounts'>;

/** Undefined if the manager keeps no such records. */
async function listed({ mounts }: Clients): Promise<readonly ServiceData[] | undefined> {
  return (await unless(Code.UNIMPLEMENTED, mounts.ListServiceData({})))?.services;
}

async function notesOn(
  clients: Clients,
  specs: readonly ServiceSpec[],
  notesOf: (data: ServiceData, spec: ServiceSpec) => readonly string[],
  withoutRecords: (spec: ServiceSpec) => readonly string[] = () => [],
): Promise<string> {
  if (specs.length === 0) return '';
  const all = await listed(clients);
  const byName = new Map(all?.map((data) => [data.service, data]));
  return printedLines(
    specs.flatMap((spec) => {
      const data = byName.get(spec.annotations.name);
      if (data !== undefined) return notesOf(data, spec);
      return all === undefined ? withoutRecords(spec) : [];
    }),
  );
}

function whereKept({ service }: ServiceData, { target, inside }: AnonymousVolume): string {
  const outer = inside.startsWith('/') ? `the bind mount ${inside}` : `volume ${inside}`;
  const nested = inside === '' ? '' : `, not in ${outer}`;
  return `service ${service} keeps ${target} in an anonymous volume${nested}`;
}

const anonymousNotes = (data: ServiceData, fate: string): readonly string[] =>
  data.anonymousVolumes.map(
    (volume) =>
      `Warning: ${whereKept(data, volume)}. ${fate}. ${protectionText(data.service, volume.target)}`,
  );

const leftBehindNotes = ({ service, directories, isChosen, stays }: ServiceData): string[] =>
  directories
    .filter(({ leftOn }) => leftOn !== '' && (stays || !isChosen))
    .map(
      ({ path, hostname, leftOn }) =>
        `Warning: service ${service} started on node ${hostname} without the data of the bind mount ${path}, ` +
        `which is on node ${leftOn}. To return to that data: ${stays ? '' : `${pinCommand(service)}, then `}` +
        skeinCommand('volume', 'adopt', `${path}@${hostname}`, leftOn),
    );

const pinCommand = (service: string): string =>
  skeinCommand('service', 'update', '--label-add', `${BIND_LABEL}=pinned`, service);

function directoryNotes(data: ServiceData, { mode }: ServiceSpec): readonly string[] {
  const { service, stays, isChosen, directories } = data;
  const isScaled = mode?.case === 'replicated' && mode.value.replicas > 1n;
  return directories.flatMap(({ path, hostname }) => {
    if (stays && isScaled) {
      return (
        `Warning: only one replica of service ${service} stays with the bind mount ${path} on node ` +
        `${hostname}; replicas on other nodes use the directory of their own node`
      );
    }
    if (stays || isChosen || isScaled) return [];
    return (
      `Warning: service ${service} writes to the bind mount ${path} on node ${hostname}, and may start on ` +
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
        `Warning: service ${annotations.name} may start on another node without the data of the bind mount ` +
        `${source}, because this manager does not track bind mounts. Upgrade the managers, or use a placement constraint`,
    );
}

/** After services were created or updated. */
export const deployedDataNotes = (
  clients: Clients,
  specs: readonly ServiceSpec[],
): Promise<string> =>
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

export const scaledDataNotes = (clients: Clients, specs: readonly ServiceSpec[]): Promise<string> =>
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
): Promise<string> =>
  notesOn(clients, specs, (data) =>
    data.nodeIds.length === 0 ? [] : anonymousNotes(data, 'Removing the service deletes that data'),
  );

/** Beside a list of tasks. */
export const leftDataNotes = (clients: Clients, specs: readonly ServiceSpec[]): Promise<string> =>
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
): Promise<string> {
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
export async function plannedDiscardNotes(cluster: Cluster, { steps }: Plan): Promise<string> {
  const specs = steps.flatMap((step) =>
    step.op === 'update' ? [decodeSpec(ServiceSpec, step.spec)] : [],
  );
  const removedIds = steps.flatMap((step) =>
    step.op === 'remove' && step.kind === 'service' ? step.id : [],
  );
  if (specs.length + removedIds.length === 0) return '';
  const { services } = await cluster.control.ListServices({});
  const stored = services.map(({ spec }) => spec);
  const removed = services.filter(({ id }) => removedIds.includes(id)).map(({ spec }) => spec);
  return (await discardNotes(cluster, stored, specs)) + (await removedDataNotes(cluster, removed));
}

async function fateNotes(
  clients: Clients,
  services: readonly string[],
  fate: string,
): Promise<string> {
  const all = services.length === 0 ? [] : ((await listed(clients)) ?? []);
  return printedLines(
    all
      .filter(({ service }) => services.includes(service))
      .flatMap((data) => anonymousNotes(data, fate)),
  );
}

const NOT_MOVED = 'A task that moves to another node starts without that data';

/** Before tasks of these services move, with their volumes or in a rebalance. */
export const movedDataNotes = (clients: Clients, services: readonly string[]): Promise<string> =>
  fateNotes(clients, services, NOT_MOVED);

/** For a backup of volumes that these services use. */
export const backupDataNotes = (clients: Clients, services: readonly string[]): Promise<string> =>
  fateNotes(clients, services, 'That data is not in the backup');

export type LeftByDrain = {
  readonly notes: string;
  /** One for each service that cannot run until the node is active again. */
  readonly failures: readonly CommandError[];
};

/** What stays behind when this node is drained. Call it before the drain, while the tasks still run there. */
export async function leftByDrain(cluster: Cluster, nodeId: string): Promise<LeftByDrain> {
  const all = (await listed(cluster)) ?? [];
  const notes: string[] = [];
  const failures: CommandError[] = [];
  if (all.length === 0) return { notes: '', failures };
  const { nodes } = await cluster.control.ListNodes({});
  const { services } = await cluster.control.ListServices({});
  const isOtherActive = (id: string): boolean =>
    id !== nodeId &&
    nodes.some((node) => node.id === id && node.spec.availability === NodeSpecAvailability.ACTIVE);
  for (const data of all) {
    const { service, stays, isChosen } = data;
    const mode = services.find(({ spec }) => spec.annotations.name === service)?.spec.mode;
    const here = data.directories.filter(
      ({ nodeIds }) => nodeIds.includes(nodeId) && !nodeIds.some(isOtherActive),
    );
    for (const { path, hostname } of here) {
      const effect = stays
        ? `cannot run until node ${hostname} is active again`
        : 'moves to another node without its data';
      const hint = stays || isChosen ? '' : `. To keep it with its data: ${pinCommand(service)}`;
      notes.push(
        `Warning: service ${service} ${effect}: the bind mount ${path} stays behind${hint}`,
      );
    }
    const [first] = here;
    if (first !== undefined && stays && mode?.case === 'replicated' && mode.value.replicas > 0n) {
      failures.push(
        new CommandError(
          `cannot move service ${service}: the bind mount ${first.path} is on node ${first.hostname}, so its task ` +
            `waits. Copy the directory to another node and run "${skeinCommand('volume', 'adopt', first.path)} NODE", ` +
            `or run "${skeinCommand('node', 'update', '--availability', 'active', first.hostname)}". ` +
            'For a reboot, drain with --leave-volumes',
        ),
      );
    }
    if (data.nodeIds.includes(nodeId)) notes.push(...anonymousNotes(data, NOT_MOVED));
  }
  return { notes: printedLines(notes), failures };
}
