/** Gives the local data of a Compose file Compose's meaning, and says what that means for placement (DATA6). */
import { deepEqual } from '../../kit/deep-equal.ts';
import {
  connectedGroups,
  GROUP_CONSTRAINTS_LABEL,
  GROUP_LABEL,
  nodesOfGroup,
} from '../../model/data-groups.ts';
import {
  concurrencyOf,
  DATA_LABEL,
  replicasShare,
  SHARED,
  sharesData,
} from '../../model/data-sharing.ts';
import {
  dataText,
  type DataUse,
  isOnNode,
  specDataUses,
  writesSharableData,
} from '../../model/data.ts';
import { featureRefusal } from '../../model/features.ts';
import { startedSpec } from '../../model/stopped.ts';
import { DOCKER_LABEL } from '../../stack/labels.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { VolumeMode } from '../../wire/gen/volume_records.ts';
import { type Draft, nameOf } from './draft.ts';

type Labels = Readonly<Record<string, string>>;

const LABELS: ReadonlySet<string> = new Set([DATA_LABEL, GROUP_LABEL, GROUP_CONSTRAINTS_LABEL]);
const NAMES_SHOWN = 5;

/** A label that the file sets wins. */
const withLabels = (spec: ServiceSpec, labels: Labels): ServiceSpec => ({
  ...spec,
  annotations: { ...spec.annotations, labels: { ...labels, ...spec.annotations.labels } },
});

/** The spec with the stored service's labels about data, to find out whether anything else differs. */
export function withStoredDataLabels(spec: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  const labels = Object.entries(stored.annotations.labels).filter(([key]) => LABELS.has(key));
  return sharesData(stored) ? withLabels(spec, Object.fromEntries(labels)) : spec;
}

const writesOnNode = (use: DataUse): boolean => use.writes && isOnNode(use);

function namesText(specs: readonly ServiceSpec[]): string {
  const names = specs.slice(0, NAMES_SHOWN).map(({ annotations }) => annotations.name);
  const more = specs.length - names.length;
  return names.join(', ') + (more > 0 ? ` and ${more} more` : '');
}

export class DataDefaults {
  readonly #draft: Draft;
  readonly #stored: ReadonlyMap<string, ServiceSpec>;
  readonly #modes: ReadonlyMap<string, VolumeMode>;
  /** The keys of the local data that a service of the files writes to. */
  readonly #written: ReadonlySet<string>;
  /** By the name of the service. */
  readonly #labels = new Map<string, Labels>();
  readonly #groups = new Map<string, readonly ServiceSpec[]>();

  constructor(draft: Draft) {
    const { desired, current } = draft;
    this.#draft = draft;
    this.#stored = new Map(current.services.map((service) => [nameOf(service), service.spec]));
    this.#modes = new Map([
      ...(current.writtenModes ?? []),
      ...desired.volumes.map(({ name, mode }) => [name, mode] as const),
    ]);
    // A limited deploy must keep its services in the groups that they share with the others.
    const services = [...desired.services, ...(desired.selection?.others ?? [])];
    const uses = services.flatMap((spec) => specDataUses(spec));
    this.#written = new Set(uses.filter(writesOnNode).map(({ key }) => key));
    if (desired.owner.label !== DOCKER_LABEL) return;
    const sharing = services.filter((spec) => this.#mayShare(spec));
    for (const spec of sharing) {
      if (writesSharableData(spec.task))
        this.#labels.set(spec.annotations.name, { [DATA_LABEL]: SHARED });
    }
    const usesOf = (spec: ServiceSpec): readonly DataUse[] =>
      this.#sharedBy(withLabels(spec, { [DATA_LABEL]: SHARED, [GROUP_LABEL]: '' }));
    for (const group of connectedGroups(sharing, usesOf)) this.#addGroup(group);
  }

  #mayShare(spec: ServiceSpec): boolean {
    const stored = this.#stored.get(spec.annotations.name);
    if (DATA_LABEL in spec.annotations.labels) return sharesData(spec);
    const tasks = concurrencyOf(spec);
    // Replicas on the host's network would need the same ports.
    const isOnHost = spec.task.networks.some(({ target }) => target === 'host');
    if (tasks === Infinity || (isOnHost && tasks > 1)) return false;
    if (stored !== undefined && sharesData(stored)) return true;
    const mayBeSplit =
      stored !== undefined &&
      concurrencyOf(startedSpec(stored)) > 1 &&
      specDataUses(stored).some(writesOnNode);
    const { managers } = this.#draft.current;
    return (
      !mayBeSplit &&
      featureRefusal([{ feature: 'shared-data', of: 'managers' }], managers) === undefined
    );
  }

  #sharedBy(spec: ServiceSpec): readonly DataUse[] {
    return specDataUses(spec).filter(
      (use) => isOnNode(use) && replicasShare(spec, use, this.#modes.get(use.key)),
    );
  }

  /** A stored service names the group, because its data has a node already. */
  #addGroup(group: readonly ServiceSpec[]): void {
    const names = group.map(({ annotations }) => annotations.name).toSorted();
    const constraints = new Set(group.flatMap(({ task }) => task.placement?.constraints ?? []));
    const labels = {
      [DATA_LABEL]: SHARED,
      [GROUP_LABEL]: names.find((name) => this.#stored.has(name)) ?? names[0] ?? '',
      ...(constraints.size > 0 && {
        [GROUP_CONSTRAINTS_LABEL]: [...constraints].toSorted().join(','),
      }),
    };
    for (const name of names) {
      this.#labels.set(name, labels);
      this.#groups.set(name, group);
    }
  }

  labelled(spec: ServiceSpec): ServiceSpec {
    return withLabels(spec, this.#labels.get(spec.annotations.name) ?? {});
  }

  /** The plan's lines for a service that is created or changed, unless they were true before. */
  details(spec: ServiceSpec): readonly string[] {
    const stored = this.#stored.get(spec.annotations.name);
    const before = stored === undefined ? [] : this.#replicaLines(startedSpec(stored));
    const lines = this.#replicaLines(spec).filter((line) => !before.includes(line));
    const group = this.#groups.get(spec.annotations.name);
    if (group === undefined || (stored !== undefined && deepEqual(keysOf(stored), keysOf(spec))))
      return lines;
    // One line describes the whole group.
    for (const { annotations } of group) this.#groups.delete(annotations.name);
    const isApart =
      GROUP_CONSTRAINTS_LABEL in spec.annotations.labels &&
      nodesOfGroup(spec, this.#draft.current.nodes).length === 0;
    return [
      ...lines,
      isApart
        ? `${namesText(group)} mount the same data, but no node meets all their constraints, so they cannot all see the same files`
        : `${namesText(group)} are connected by their data, so they run on one node`,
    ];
  }

  #replicaLines(spec: ServiceSpec): readonly string[] {
    if (concurrencyOf(spec) <= 1 || this.#draft.desired.owner.label !== DOCKER_LABEL) return [];
    const shared = new Set(this.#sharedBy(spec).map(({ key }) => key));
    const lines = specDataUses(spec).flatMap((use) => {
      if (!this.#written.has(use.key) || use.scope !== 'service') return [];
      return shared.has(use.key)
        ? `its replicas share ${dataText(use)}, so they run on one node`
        : `its tasks do not share ${dataText(use)} across nodes: each node has its own`;
    });
    return [...new Set(lines)];
  }
}

const keysOf = (spec: ServiceSpec): readonly string[] => specDataUses(spec).map(({ key }) => key);
