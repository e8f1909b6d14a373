/** Warnings about the named volumes of services (VAPI14). */
import { isSticky, localVolumesOf } from '../../model/volumes.ts';
import { Code, unless } from '../../rpc/errors.ts';
import { containerOf } from '../../spec/edit.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { MountType, UpdateConfigUpdateOrder } from '../../wire/gen/types.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import type { NamedVolume } from '../../wire/gen/volumes.ts';
import type { Cluster } from '../cluster.ts';
import { dataWarnings } from './data-warnings.ts';

/** A note is a hint, about something that may be intended. Texts can contain names from users, so escape them. */
export type Warning = string | { readonly note: string };

export const warningText = (warning: Warning): string =>
  typeof warning === 'string' ? warning : warning.note;

type Clients = Pick<Cluster, 'volumes' | 'mounts'>;
type Note = (volume: NamedVolume, spec: ServiceSpec) => Warning | undefined;

/** None under a leader that keeps no records. */
export const allVolumes = async ({ volumes }: Clients): Promise<readonly NamedVolume[]> =>
  (await unless(Code.UNIMPLEMENTED, volumes.ListNamedVolumes({})))?.volumes ?? [];

/** Services that are bound to the volume, which excludes a global service that merely mounts its name. */
export const boundServices = ({ record, usedBy }: NamedVolume): readonly string[] =>
  usedBy.filter((name) => record?.users.some(({ service }) => service === name));

const leftBehind: Note = ({ name, hostname, record }, { annotations }) => {
  const former = record?.formerHomes[0]?.hostname;
  if (record?.leftBehind !== true || former === undefined) return undefined;
  return (
    `service ${annotations.name} started on node ${hostname} without the data of volume ${name}, ` +
    `which is on node ${former} (mode loose). To return to that data: skein volume adopt ${name} ${former}`
  );
};

/** For a volume that is loose by default, and not because the user said so. */
export const looseHint = ({ name, mode, writtenMode }: NamedVolume): Warning | undefined =>
  mode === VolumeMode.LOOSE && writtenMode !== VolumeMode.LOOSE
    ? {
        note:
          `volume ${name} has mode loose, so its task may start on another node without the data. ` +
          `To keep the task with its data: skein volume update --mode follow ${name}`,
      }
    : undefined;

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
    `only one replica of service ${spec.annotations.name} stays with the data of volume ${name} ` +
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
    `service ${annotations.name} has order start-first, so the old and the new task write to ` +
    `volume ${name} at the same time during an update. Use stop-first for a database`
  );
};

/** Where a volume's backups or copies fall short of its settings. */
export const protectionNotes = ({ name, protectionWarnings }: NamedVolume): readonly string[] =>
  protectionWarnings.map((text) => `volume ${name}: ${text}`);

const NOTES = {
  deploy: [leftBehind, looseHint, scaledPastOne, startFirst],
  scale: [scaledPastOne],
  tasks: [leftBehind],
};

/** About named volumes first, then other data. @param configured the volumes whose settings a deploy has set */
export async function volumeWarnings(
  clients: Clients,
  specs: readonly ServiceSpec[],
  occasion: keyof typeof NOTES,
  configured: readonly { readonly name: string }[] = [],
): Promise<readonly Warning[]> {
  const mounts = specs.flatMap((spec) => containerOf(spec).mounts);
  const names = new Set([
    ...configured.map(({ name }) => name),
    ...mounts.filter(({ type }) => type === MountType.VOLUME).map(({ source }) => source),
  ]);
  const services = new Set(specs.map(({ annotations }) => annotations.name));
  const volumes = (names.size === 0 ? [] : await allVolumes(clients)).filter(
    ({ name, usedBy }) => names.has(name) || usedBy.some((service) => services.has(service)),
  );
  const found = specs.flatMap((spec) =>
    volumes
      .filter((volume) => boundServices(volume).includes(spec.annotations.name))
      .flatMap((volume) => NOTES[occasion].flatMap((note) => note(volume, spec) ?? [])),
  );
  const others = await dataWarnings(clients, specs, occasion);
  const protections = occasion === 'deploy' ? volumes.flatMap(protectionNotes) : [];
  const all = [...found, ...others, ...protections];
  return [...new Map(all.map((warning) => [warningText(warning), warning])).values()];
}
