/** Warnings and hints about volumes, for the commands that deploy, scale, list and drain (VAPI14). */
import { escapeNewlines } from '../../../shared/kit/message-lines.ts';
import { operationText } from '../../../shared/model/volume-moves.ts';
import { divergedDoubt, doubtText, unconfirmedDoubt } from '../../../shared/model/volume-place.ts';
import { isSticky, localVolumesOf, modeName } from '../../../shared/model/volumes.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { MountType, UpdateConfigUpdateOrder } from '../../../shared/wire/gen/types.ts';
import { VolumeMode } from '../../../shared/wire/gen/volume_records.ts';
import { type NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { managerFeatures } from '../../../shared/client/features.ts';
import { advice } from '../advice.ts';
import { deployedDataNotes, leftDataNotes, scaledDataNotes } from './node-data.ts';

type Clients = Pick<Cluster, 'volumes' | 'mounts'>;
type Note = (volume: NamedVolume, spec: ServiceSpec) => string | undefined;

/** None under a leader that keeps no records. */
async function allVolumes({ volumes }: Clients): Promise<readonly NamedVolume[]> {
  try {
    return (await volumes.ListNamedVolumes({})).volumes;
  } catch (error) {
    if (hasCode(error, Code.UNIMPLEMENTED)) return [];
    throw error;
  }
}

const trackedVolumes = async (clients: Clients): Promise<readonly NamedVolume[]> =>
  (await allVolumes(clients)).filter(({ record }) => record !== undefined);

const linesOf = (notes: readonly (string | undefined)[]): string =>
  [...new Set(notes)].map((note) => (note === undefined ? '' : `${note}\n`)).join('');

/** Services that are bound to the volume, which excludes a global service that merely mounts its name. */
export const boundServices = ({ record, usedBy }: NamedVolume): readonly string[] =>
  usedBy.filter((name) => record?.users.some(({ service }) => service === name));

async function notesOn(
  clients: Clients,
  specs: readonly ServiceSpec[],
  notes: readonly Note[],
): Promise<string> {
  const mounting = specs.filter(({ task }) => localVolumesOf(task).length > 0);
  if (mounting.length === 0) return '';
  const volumes = await trackedVolumes(clients);
  return linesOf(
    mounting.flatMap((spec) =>
      volumes
        .filter((volume) => boundServices(volume).includes(spec.annotations.name))
        .flatMap((volume) => notes.map((note) => note(volume, spec))),
    ),
  );
}

const leftBehind: Note = ({ name, hostname, record }, { annotations }) => {
  const former = record?.formerHomes[0]?.hostname;
  if (record?.leftBehind !== true || former === undefined) return undefined;
  return (
    `Warning: service ${annotations.name} started on node ${hostname} without the data of volume ${name}, ` +
    `which is on node ${former} (mode loose). To return to that data: skein volume adopt ${name} ${former}`
  );
};

/** For a volume that is loose by default, and not because the user said so. */
export const looseHint = ({ name, mode, writtenMode }: NamedVolume): string | undefined =>
  mode === VolumeMode.LOOSE && writtenMode !== VolumeMode.LOOSE
    ? `Note: volume ${name} has mode loose, so its task may start on another node without the data. ` +
      `To keep the task with its data: skein volume update --mode follow ${name}`
    : undefined;

const { MISSING, NODE_DOWN, NODE_REMOVED } = NamedVolumeStatus;
const LOST: ReadonlySet<NamedVolumeStatus> = new Set([MISSING, NODE_DOWN, NODE_REMOVED]);
export const isLost = ({ status }: NamedVolume): boolean => LOST.has(status);

/** For a volume whose node may not have the newest data. */
export function placeNotes(volume: NamedVolume): readonly string[] {
  const { name, record } = volume;
  if (record === undefined || record.operation !== undefined) return [];
  const unconfirmed = unconfirmedDoubt(record, isLost(volume));
  const diverged = divergedDoubt(record);
  return [
    ...(unconfirmed
      ? [`Warning: no task starts on volume ${name}: ${doubtText(unconfirmed)}`]
      : []),
    ...(diverged ? [`Warning: volume ${name}: ${doubtText(diverged)}`] : []),
  ].map(escapeNewlines);
}

/** What a table's cell has no room for. */
export function workNotes({ name, record, progress }: NamedVolume): readonly string[] {
  if (record === undefined) return [];
  const { operation, outcome, copyFailure } = record;
  const isStuck = operation === undefined && outcome?.gaveUp === true;
  return [
    ...(operation === undefined
      ? []
      : [`Note: volume ${name} is ${operationText(record, progress)}`]),
    ...(isStuck ? [`Warning: cannot move volume ${name}: ${outcome.error}`] : []),
    ...(copyFailure === undefined
      ? []
      : [`Warning: cannot copy volume ${name}: ${copyFailure.error}`]),
  ].map(escapeNewlines);
}

const writes = ({ task }: ServiceSpec, volume: string | undefined): boolean =>
  localVolumesOf(task).some(({ source, readonly }) => source === volume && !readonly);

const scaledPastOne: Note = ({ name, hostname, mode, writtenMode, record }, spec) => {
  const replicas = spec.mode?.case === 'replicated' ? spec.mode.value.replicas : 1;
  // A template gives each slot a volume of its own, and all readers stay with the data.
  if (
    replicas <= 1 ||
    !writes(spec, name) ||
    !isSticky(mode) ||
    writtenMode !== VolumeMode.UNSET ||
    record?.source !== name
  )
    return undefined;
  return (
    `Warning: only one replica of service ${spec.annotations.name} stays with the data of volume ${name} ` +
    `on node ${hostname}; replicas on other nodes get a separate volume. Choose with ` +
    `"skein volume update --mode follow ${name}" (all on one node) or "--mode per-node"`
  );
};

const startFirst: Note = ({ name, record }, spec) => {
  const { annotations, update, rollback } = spec;
  const overlaps = [update, rollback].some(
    (config) => config?.order === UpdateConfigUpdateOrder.START_FIRST,
  );
  if (!writes(spec, record?.source) || !overlaps) return undefined;
  return (
    `Warning: service ${annotations.name} has order start-first, so the old and the new task write to ` +
    `volume ${name} at the same time during an update. Use stop-first for a database`
  );
};

/** Where a volume's backups or copies fall short of its settings. */
export const protectionNotes = ({ name, protectionWarnings }: NamedVolume): readonly string[] =>
  protectionWarnings.map((text) => escapeNewlines(`Warning: volume ${name}: ${text}`));

/** @param configured the names and templates whose settings the command has set */
async function notesAfterDeploy(
  clients: Clients,
  specs: readonly ServiceSpec[],
  configured: readonly string[],
): Promise<string> {
  const notes = await joined(
    notesOn(clients, specs, [leftBehind, looseHint, scaledPastOne, startFirst]),
    deployedDataNotes(clients, specs),
  );
  const mounts = specs.flatMap(({ task: { runtime } }) =>
    runtime?.case === 'container' ? runtime.value.mounts : [],
  );
  const names = new Set([
    ...configured,
    ...mounts.filter(({ type }) => type === MountType.VOLUME).map(({ source }) => source),
  ]);
  if (names.size === 0) return notes;
  const services = new Set(specs.map(({ annotations }) => annotations.name));
  const concerned = (await allVolumes(clients)).filter(
    ({ name, usedBy }) => names.has(name) || usedBy.some((service) => services.has(service)),
  );
  return notes + linesOf(concerned.flatMap(protectionNotes));
}

const joined = async (...notes: readonly Promise<string>[]): Promise<string> =>
  (await Promise.all(notes)).join('');

/** After services were created or updated. */
export const deployNotes = (
  clients: Clients,
  specs: readonly ServiceSpec[],
  configured: readonly { readonly name: string }[] = [],
): Promise<string> =>
  advice(
    'volumes',
    notesAfterDeploy(
      clients,
      specs,
      configured.map(({ name }) => name),
    ),
  );

export const scaleNotes = (clients: Clients, specs: readonly ServiceSpec[]): Promise<string> =>
  advice(
    'volumes',
    joined(notesOn(clients, specs, [scaledPastOne]), scaledDataNotes(clients, specs)),
  );

/** Beside a list of tasks. */
export const taskNotes = (clients: Clients, specs: readonly ServiceSpec[]): Promise<string> =>
  joined(notesOn(clients, specs, [leftBehind]), leftDataNotes(clients, specs));

/** What draining this node does to the services whose data only it has. */
export async function drainNotes(clients: Cluster, nodeId: string): Promise<string> {
  const volumes = await trackedVolumes(clients);
  const canMove =
    volumes.length > 0 &&
    (await managerFeatures(clients)).every(
      ({ engine, features }) =>
        engine || features.length === 0 || features.includes('volume-moves'),
    );
  return linesOf(
    volumes
      .filter(
        (volume) =>
          volume.nodeIds.includes(nodeId) &&
          (volume.nodeIds.length === 1 || volume.status === NamedVolumeStatus.NODE_DRAINED),
      )
      .flatMap((volume) =>
        boundServices(volume).map((service) => {
          const { name, hostname, mode, record } = volume;
          if (canMove && mode === VolumeMode.FOLLOW && record?.staysDuringDrain !== true) {
            return (
              `Note: service ${service} moves to another node with volume ${name}. If the volume cannot move, ` +
              `the service stops and waits until node ${hostname} is active again`
            );
          }
          const effect = isSticky(mode)
            ? `stops and waits until node ${hostname} is active again`
            : 'moves to another node without its data';
          return `Warning: service ${service} ${effect}: volume ${name} is on this node (mode ${modeName(mode)})`;
        }),
      ),
  );
}
