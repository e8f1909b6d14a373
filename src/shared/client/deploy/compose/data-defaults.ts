/** Gives the local data of a Compose file Compose's meaning, and says what that means for placement (DATA6). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import {
  connectedGroups,
  connectsServices,
  GROUP_CONSTRAINTS_LABEL,
  GROUP_LABEL,
  GROUP_RESERVATIONS_LABEL,
  needsOneHost,
  nodesOfGroup,
  ONE_HOST_LABEL,
} from '../../../model/data/data-groups.ts';
import {
  concurrencyOf,
  DATA_LABEL,
  FILES_LABEL,
  replicasShare,
  SHARED,
  sharesData,
  sharesFile,
} from '../../../model/data/data-sharing.ts';
import {
  dataText,
  type DataUse,
  isOnNode,
  declaredSpecData,
  possibleSpecData,
  writesSharableData,
} from '../../../model/data/data.ts';
import { constraintsOfAll } from '../../../model/data/stack-copies.ts';
import { featureRefusal } from '../../../model/features.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import { startedSpec } from '../../../model/stopped.ts';
import { DOCKER_LABEL } from '../../../stack/labels.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { VolumeMode } from '../../../wire/gen/volume_records.ts';
import { type Draft, nameOf } from '../draft.ts';
import { getsComposeDefaults } from './compose-defaults.ts';
import { withComposeMounts } from './compose-mounts.ts';
import { groupable, type HostLink, hostLinks, mergedSets, whyApart } from './host-links.ts';
import { isNewGroup, reservationsOf, whyConstraintsClash, whyNoRoom } from './new-groups.ts';
import { StackPlacement } from './stack-placement.ts';

type Labels = Readonly<Record<string, string>>;

const NAMES_SHOWN = 5;

/** A label that the file sets wins. */
const withLabels = (spec: ServiceSpec, labels: Labels): ServiceSpec => ({
  ...spec,
  annotations: { ...spec.annotations, labels: { ...labels, ...spec.annotations.labels } },
});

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
  /** The names of the services that may share their data. */
  readonly #sharing = new Set<string>();
  readonly #groups = new Map<string, readonly ServiceSpec[]>();
  /** The members of groups that need one host share the lines that are not printed yet. */
  readonly #hostLines = new Map<string, string[]>();
  readonly #stack: StackPlacement;
  /** The groups of which no member exists yet, by the name of each member. */
  readonly #newGroups = new Map<string, readonly ServiceSpec[]>();

  constructor(draft: Draft, isRollback: boolean) {
    const { desired, current } = draft;
    this.#draft = draft;
    this.#stored = new Map(current.services.map((service) => [nameOf(service), service.spec]));
    this.#modes = new Map([
      ...(current.writtenModes ?? []),
      ...desired.volumes.map(({ name, mode }) => [name, mode] as const),
    ]);
    // A limited deploy must keep its services in the groups that they share with the others, also with later ones.
    const { others = [], pending = [] } = desired.selection ?? {};
    const services = [...desired.services, ...others, ...pending];
    this.#stack = new StackPlacement(draft, services, this.#modes);
    const uses = services.flatMap((spec) => declaredSpecData(spec));
    this.#written = new Set(uses.filter(writesOnNode).map(({ key }) => key));
    if (desired.owner.label !== DOCKER_LABEL) return;
    const sharing = services.filter((spec) => this.#mayShare(spec));
    for (const spec of sharing) {
      this.#sharing.add(spec.annotations.name);
      if (writesSharableData(spec.task))
        this.#labels.set(spec.annotations.name, { [DATA_LABEL]: SHARED });
    }
    const usesOf = (spec: ServiceSpec): readonly DataUse[] =>
      this.#sharedBy(
        withLabels(this.#withFiles(spec), { [DATA_LABEL]: SHARED, [GROUP_LABEL]: '' }),
      );
    const groups = connectedGroups(sharing, usesOf);
    for (const group of groups) this.#addGroup(group);
    const links = hostLinks(draft);
    const movable = new Set(groupable(draft));
    const replicas = sharing
      .filter((spec) => concurrencyOf(spec) > 1 && usesOf(spec).some(({ writes }) => writes))
      .map((spec) => [spec]);
    const units = mergedSets([...groups, ...links.map(({ members }) => members), ...replicas]);
    for (const group of units) {
      const own = links.filter(({ members }) => members.some((each) => group.includes(each)));
      if (own.length > 0) this.#addHostGroup(group, own, movable);
    }
    const isNew = (group: readonly ServiceSpec[]): boolean =>
      !isRollback && isNewGroup(group, draft);
    // Services that are apart already have their separate data.
    const wasTogether = (group: readonly ServiceSpec[]): boolean => {
      const storedOf = (spec: ServiceSpec) => this.#stored.get(spec.annotations.name);
      const stored = group.flatMap((spec) => storedOf(spec) ?? []);
      return (
        !isRollback &&
        stored.length > 0 &&
        group.every((spec) => getsComposeDefaults(spec, storedOf(spec), current.managers)) &&
        connectedGroups(stored, usesOf).every((each) =>
          current.nodes.some(constraintTest(constraintsOfAll(each))),
        )
      );
    };
    for (const group of groups.filter((each) => isNew(each) || wasTogether(each)))
      this.#refuse(group, whyConstraintsClash(group, draft));
    for (const group of units.filter(isNew)) {
      for (const { annotations } of group) this.#newGroups.set(annotations.name, group);
      this.#refuse(group, whyNoRoom(group, draft));
    }
    // The stack's copies let a service run apart from the others, but it must fit somewhere.
    const { writers } = this.#stack;
    for (const spec of isNew(writers) ? writers : []) {
      if (!this.#newGroups.has(spec.annotations.name))
        this.#refuse([spec], whyNoRoom([spec], draft));
    }
  }

  /** A limited deploy is refused only for the groups that it begins to create. */
  #refuse(group: readonly ServiceSpec[], cause: string | undefined): void {
    const { desired, refusals } = this.#draft;
    const created = group.find((spec) => desired.services.includes(spec));
    if (created === undefined || cause === undefined) return;
    const text = `the tasks of ${namesText(group)} must run on one node, but ${cause}`;
    refusals.push({ code: 'conflict', kind: 'service', name: created.annotations.name, text });
  }

  /** It matters only until the group has a node. A service that would be updated for its labels alone keeps it. */
  #reservationsFor(spec: ServiceSpec, labels: Labels): string | undefined {
    const { name } = spec.annotations;
    const stored = this.#stored.get(name);
    const needsHost = ONE_HOST_LABEL in labels;
    if (stored !== undefined)
      return needsHost ? stored.annotations.labels[GROUP_RESERVATIONS_LABEL] : undefined;
    if (!needsHost && !(DATA_LABEL in labels)) return undefined;
    const need = { feature: 'group-reservations', of: 'managers' } as const;
    if (featureRefusal([need], this.#draft.current.managers) !== undefined) return undefined;
    const members = new Set([
      ...(this.#newGroups.get(name) ?? []),
      ...this.#stack.companionsOf(spec),
    ]);
    return reservationsOf([...members], this.#draft);
  }

  /** It keeps its name, so that a new member changes no other service (MNG63). */
  #addHostGroup(
    group: readonly ServiceSpec[],
    links: readonly HostLink[],
    movable: ReadonlySet<ServiceSpec>,
  ): void {
    const members = group.toSorted((a, b) => (a.annotations.name < b.annotations.name ? -1 : 1));
    const names = members.map(({ annotations }) => annotations.name);
    const former = names.map((name) => this.#stored.get(name)?.annotations.labels[GROUP_LABEL]);
    const labels = this.#groupLabels(
      members,
      names.find((name) => former.includes(name)),
    );
    const reasons = [...new Set(links.map(({ reason }) => reason))]
      .slice(0, NAMES_SHOWN)
      .join('; ');
    const isSingle = members.length === 1;
    const subject = isSingle ? 'its replicas' : namesText(members);
    const apart = whyApart(members, this.#draft);
    const hasTasks = members.reduce((sum, spec) => sum + concurrencyOf(spec), 0) > 1;
    const lines = apart === undefined && hasTasks ? [`${subject} run on one node: ${reasons}`] : [];
    for (const spec of members) {
      const { name } = spec.annotations;
      const flag = movable.has(spec) && { [ONE_HOST_LABEL]: 'true' };
      this.#labels.set(name, { ...this.#labels.get(name), ...labels, ...flag });
      this.#groups.delete(name);
      this.#hostLines.set(name, lines);
    }
    if (apart === undefined) return;
    const strict = mergedSets(links.flatMap((link) => (link.isStrict ? [link.members] : [])));
    const refused = strict.filter((joined) => whyApart(joined, this.#draft) !== undefined);
    for (const joined of refused) {
      const text = `${namesText(joined)} share a namespace, but ${whyApart(joined, this.#draft)}`;
      const name = joined[0]?.annotations.name ?? '';
      this.#draft.refusals.push({ code: 'conflict', kind: 'service', name, text });
    }
    this.#draft.warnings.push(`${namesText(members)} need one node (${reasons}), but ${apart}`);
  }

  /** Whether the service enters, stays in or leaves a group that needs one host. */
  #isRegrouped({ annotations: { name } }: ServiceSpec): boolean {
    const stored = this.#stored.get(name);
    return (
      ONE_HOST_LABEL in (this.#labels.get(name) ?? {}) ||
      (stored !== undefined && needsOneHost(stored))
    );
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
      declaredSpecData(stored).some(writesOnNode);
    const { managers } = this.#draft.current;
    return (
      !mayBeSplit &&
      featureRefusal([{ feature: 'shared-data', of: 'managers' }], managers) === undefined
    );
  }

  /** With the labels that identify its single files, which the plan adds only later. */
  #withFiles(spec: ServiceSpec): ServiceSpec {
    const draft = this.#draft;
    const stored = this.#stored.get(spec.annotations.name);
    const hasFiles =
      spec.task.runtime?.case === 'container' && spec.task.runtime.value.secrets.length > 0;
    return hasFiles && getsComposeDefaults(spec, stored, draft.current.managers)
      ? draft.labelled(withComposeMounts(spec, draft))
      : spec;
  }

  #sharedBy(spec: ServiceSpec): readonly DataUse[] {
    return possibleSpecData(spec).filter(
      (use) => connectsServices(use) && replicasShare(spec, use, this.#modes.get(use.key)),
    );
  }

  /** A stored service names the group, because its data has a node already. */
  #groupLabels(group: readonly ServiceSpec[], name?: string): Labels {
    const names = group.map(({ annotations }) => annotations.name).toSorted();
    const constraints = new Set(group.flatMap(({ task }) => task.placement?.constraints ?? []));
    return {
      [GROUP_LABEL]: name ?? names.find((each) => this.#stored.has(each)) ?? names[0] ?? '',
      ...(constraints.size > 0 && {
        [GROUP_CONSTRAINTS_LABEL]: [...constraints].toSorted().join(','),
      }),
    };
  }

  #addGroup(group: readonly ServiceSpec[]): void {
    const labels = { [DATA_LABEL]: SHARED, ...this.#groupLabels(group) };
    for (const { name } of group.map(({ annotations }) => annotations)) {
      this.#labels.set(name, labels);
      this.#groups.set(name, group);
    }
  }

  labelled(spec: ServiceSpec): ServiceSpec {
    const { name, labels: own } = spec.annotations;
    const hasFiles = FILES_LABEL in own && this.#sharing.has(name);
    const labels = { ...(hasFiles && { [DATA_LABEL]: SHARED }), ...this.#labels.get(name) };
    const ofStack =
      DATA_LABEL in labels && !this.#isRegrouped(spec)
        ? constraintsOfAll(this.#stack.companionsOf(spec))
        : [];
    const reservations = this.#reservationsFor(spec, labels);
    // The constraints of a group that shares data come first.
    return withLabels(spec, {
      ...(ofStack.length > 0 && { [GROUP_CONSTRAINTS_LABEL]: ofStack.join(',') }),
      ...(reservations !== undefined && { [GROUP_RESERVATIONS_LABEL]: reservations }),
      ...labels,
    });
  }

  /** The plan's lines for a service that is created or changed, unless they were true before. */
  details(spec: ServiceSpec): readonly string[] {
    const stored = this.#stored.get(spec.annotations.name);
    const before = stored === undefined ? [] : this.#replicaLines(startedSpec(stored));
    const lines = this.#replicaLines(spec).filter((line) => !before.includes(line));
    if (stored !== undefined) lines.push(...newlyKeptLines(stored, spec));
    lines.push(...this.#stack.details(spec));
    const was = stored !== undefined && needsOneHost(stored);
    const ofHost = this.#hostLines.get(spec.annotations.name);
    if (ofHost !== undefined) {
      const isNew = !was || (concurrencyOf(stored) <= 1 && concurrencyOf(spec) > 1);
      return isNew ? [...lines, ...ofHost.splice(0)] : lines;
    }
    if (was) lines.push('it no longer needs one node with other tasks');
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
        : `${namesText(group)} are connected by their data, so they run on one node${spreadText(this.#filesAmong(group))}`,
    ];
  }

  /** The single files that several of the services mount. */
  #filesAmong(group: readonly ServiceSpec[]): readonly string[] {
    const names = group.flatMap((spec) => [...new Set(sharedFilesOf(this.#withFiles(spec)))]);
    return [...new Set(names.filter((name, index) => names.indexOf(name) < index))];
  }

  #replicaLines(spec: ServiceSpec): readonly string[] {
    if (concurrencyOf(spec) <= 1 || this.#draft.desired.owner.label !== DOCKER_LABEL) return [];
    const shared = new Set(this.#sharedBy(spec).map(({ key }) => key));
    const lines = possibleSpecData(spec).flatMap((use) => {
      const isFile = use.kind === 'file';
      if (!(isFile || this.#written.has(use.key)) || use.scope !== 'service') return [];
      return shared.has(use.key)
        ? `its replicas share ${dataText(use)}, so they run on one node${spreadText(isFile ? [use.name] : [])}`
        : `its tasks do not share ${dataText(use)} across nodes: each node has its own`;
    });
    return [...new Set(lines)];
  }
}

const keysOf = (spec: ServiceSpec): readonly string[] =>
  possibleSpecData(spec).flatMap(({ key, file }) =>
    file === undefined || sharesFile(spec, file) ? key : [],
  );

const sharedFilesOf = (spec: ServiceSpec): readonly string[] =>
  possibleSpecData(spec).flatMap(({ kind, name }) => (kind === 'file' ? name : []));

const spreadText = (files: readonly string[]): string =>
  files.length === 0 ? '' : `; if they only read ${files.join(', ')}, ":ro" lets them spread`;

/** For the files that a service of an older version has treated as configuration. */
function newlyKeptLines(stored: ServiceSpec, spec: ServiceSpec): readonly string[] {
  const before = possibleSpecData(stored);
  return possibleSpecData(spec).flatMap((use) => {
    const old = before.find(({ key }) => key === use.key)?.file;
    if (!use.writes || use.file === undefined || old === undefined) return [];
    return sharesFile(spec, use.file) && !sharesFile(stored, old)
      ? `${dataText(use)} now counts as data: once it is written, its tasks stay with it; if it is only read, add ":ro"`
      : [];
  });
}
