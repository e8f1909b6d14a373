/** Finds volumes whose data is on several hosts although nobody asked for one on each node (SPLIT1, SPLIT2). */
import { nodeNames, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { constraintTest } from '../../../shared/model/placement/constraints.ts';
import { GROUP_LABEL } from '../../../shared/model/data/data-groups.ts';
import { concurrencyOf, keepsReplicasApart } from '../../../shared/model/data/data-sharing.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { declaringStackOf } from '../../../shared/stack/labels.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { VolumeMode, type VolumePlace } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume, ReportedVolume, VolumeSplit } from '../../../shared/wire/gen/volumes.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { claimantOf } from './bindings.ts';
import { handMadeOn, volumeLackedBy } from './holders.ts';
import { machineOf } from './machines.ts';
import { placedTasks, type ServiceMount, taskMounts } from './mounts.ts';
import { placeOf, volumeRecords } from './stored.ts';
import { strayReaders, type Strays } from './stray-readers.ts';
import { gatherCommands } from '../../../shared/client/consequences/fixes.ts';

/** For how long after a move its source may still report the volume: it sets the data aside, and sizes are up to a minute old. */
const STALE_REPORT_MS = 120_000;

/** The volumes of one name by node ID, as the leader knows them at this time. */
type Reported = { readonly reports: ReadonlyMap<string, ReportedVolume>; readonly nowMs: number };

/** The volume of one name on a host. */
type Part = { readonly node: Node; readonly users: Set<string>; report?: ReportedVolume };

/** A service that was scaled down to one replica has still asked for the volumes of the others. */
function asksForOwn({ service: { spec } }: ServiceMount, home: Node | undefined): boolean {
  const pair = { ...spec, mode: { case: 'replicated', value: { replicas: 2n } } } as const;
  return (
    keepsReplicasApart(concurrencyOf(spec) > 1 ? spec : pair) ||
    (home !== undefined && !constraintTest(spec.task.placement?.constraints ?? [])(home))
  );
}

function partsOf(
  view: View,
  { name, record, usedBy }: NamedVolume,
  mounts: readonly ServiceMount[],
  { reports, nowMs }: Reported,
): readonly Part[] {
  const parts = new Map<string, Part>();
  const partOn = (nodeId = ''): Part | undefined => {
    const node = view.nodes.get(nodeId);
    return node && parts.getOrInsert(machineOf(node), { node, users: new Set() });
  };
  const home = view.nodes.get(record?.home?.nodeId ?? '');
  const together = mounts.filter((mount) => !asksForOwn(mount, home));
  const services = together.map(({ service }) => service.spec.annotations.name);
  for (const task of placedTasks(
    view,
    services.filter((each) => usedBy.includes(each)),
    name,
  )) {
    // A reader in a group needs the same files as the writers.
    const isInGroup = GROUP_LABEL in task.shared().serviceAnnotations.labels;
    if (isInGroup || taskMounts(view, task, name).some(({ readonly }) => !readonly))
      partOn(task.nodeId)?.users.add(task.shared().serviceAnnotations.name);
  }
  for (const [nodeId, report] of reports) Object.assign(partOn(nodeId) ?? {}, { report });
  const records = volumeRecords.find(view, name).map(({ value }) => value);
  const homes = new Set(records.map((each) => partOn(each.home?.nodeId)));
  // These have data that a user has given up, or that another problem or list names.
  const known = new Set(
    records
      .flatMap(({ formerHomes, setAside, since }) => [
        ...formerHomes.filter(
          ({ nodeId }) =>
            nowMs - millisOf(since) < STALE_REPORT_MS ||
            setAside.every(({ place }) => place?.nodeId !== nodeId),
        ),
        ...setAside.flatMap(({ pending, place }) => (pending ? [place] : [])),
      ])
      .map((place) => partOn(place?.nodeId)),
  );
  const stacks = [
    ...records.flatMap(({ stack }) => stack || []),
    ...mounts.flatMap(({ mount }) => (mount.readonly ? [] : (declaringStackOf(mount) ?? ''))),
  ];
  // A volume with a marker was a home once, and one of another stack only has the same name.
  const isLeftOver = ({ report }: Part): boolean =>
    together.length === mounts.length && report?.recordId === '' && stacks.includes(report.stack);
  return [...parts.values()]
    .filter((part) => part !== partOn(home?.id))
    .filter(
      (part) => part.users.size > 0 || (isLeftOver(part) && !known.has(part) && !homes.has(part)),
    )
    .toSorted((a, b) => placeOf(a.node).hostname.localeCompare(placeOf(b.node).hostname));
}

function adviceOf(
  view: View,
  { name, record }: NamedVolume,
  parts: readonly Part[],
): Pick<VolumeSplit, 'problem' | 'command'> {
  const nodes = parts.map(({ node }) => node);
  const home = view.nodes.get(record?.home?.nodeId ?? '');
  const setMode = (mode: string): string => skeinCommand('volume', 'update', '--mode', mode, name);
  const cause =
    `its data is split over separate volumes on ${nodeNames(home ? [home, ...nodes] : nodes)}. ` +
    `If each node should have its own, run "${setMode('per-node')}". Otherwise`;
  const users = [...new Set(parts.flatMap((part) => [...part.users]))].toSorted();
  if (users.length === 0 && record !== undefined) {
    const references = nodes.map((node) => `${name}@${placeOf(node).hostname}`);
    // The command never deletes them, because they may be the only copy.
    return {
      problem: `${cause} copy the files that you need from ${nodeNames(nodes)}, where no task uses them, and then run "${skeinCommand('volume', 'rm', ...references)}". To see their sizes`,
      command: skeinCommand('volume', 'inspect', name),
    };
  }
  // The last replica of any other service could stay on another node.
  const keepers = record?.users.map(({ service }) => service) ?? users.slice(0, 1);
  const specs = users.flatMap((each) => view.services.byName(each)?.spec ?? []);
  return {
    problem: `${cause} bring the tasks to one node; the other volumes are kept, but not merged`,
    command: gatherCommands(specs, setMode('follow'), (each) => keepers.includes(each)).join(
      ' && ',
    ),
  };
}

const separateVolumes = (parts: readonly Part[]): VolumeSplit['volumes'] =>
  parts.map(({ node, users, report }) => ({
    ...placeOf(node),
    size: report?.size,
    usedBy: [...users].toSorted(),
  }));

/** Plain volumes that an older version has let engines create in place of one with driver options (SPLIT6). */
function ofHandMade(
  view: View,
  { name, usedBy }: NamedVolume,
  reports: ReadonlyMap<string, ReportedVolume>,
): VolumeSplit | undefined {
  const holders = handMadeOn(view, name);
  const tasks = holders.length === 0 ? [] : placedTasks(view, usedBy, name);
  const parts = [...reports].flatMap(([nodeId, report]) => {
    const node = view.nodes.get(nodeId);
    const users = tasks
      .filter((task) => task.nodeId === nodeId)
      .filter((task) => volumeLackedBy(view, claimantOf(task), nodeId)?.name === name)
      .filter((task) => isAllowedOnAny(view, task, holders))
      .map((task) => task.shared().serviceAnnotations.name);
    return node && report.isLocal && users.length > 0
      ? { node, report, users: new Set(users) }
      : [];
  });
  const [user] = parts.flatMap(({ users }) => [...users]);
  if (user === undefined) return undefined;
  const problem =
    `it was created with driver options on ${holders.map(({ hostname }) => hostname).join(', ')}, but service ${user} ` +
    `uses a plain volume of that name on ${nodeNames(parts.map(({ node }) => node))}. Its next task gets the one with options, so copy the files that you need first. ` +
    `If each node should have its own, run "${skeinCommand('volume', 'update', '--mode', 'per-node', name)}". To see its tasks`;
  return { volumes: separateVolumes(parts), problem, command: skeinCommand('service', 'ps', user) };
}

const isAllowedOnAny = (view: View, task: TaskRow, places: readonly VolumePlace[]): boolean =>
  places
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
    .some(constraintTest(task.shared().spec.placement?.constraints ?? []));

const usersOf = (rows: readonly TaskRow[]): Set<string> =>
  new Set(rows.map((row) => row.shared().serviceAnnotations.name).toSorted());

/** @param unused the other separate volumes, which stay listed */
function ofReaders(
  view: View,
  { name, record }: NamedVolume,
  { sources, tasks, reports }: Strays,
  unused: readonly Part[],
): VolumeSplit | undefined {
  if (tasks.length === 0) return undefined;
  const parts = [...Map.groupBy(tasks, ({ nodeId }) => nodeId)].flatMap(([nodeId, rows]) => {
    const [node, report] = [view.nodes.get(nodeId), reports.get(nodeId)];
    return node && report ? { node, report, users: usersOf(rows) } : [];
  });
  const nodes = parts.map(({ node }) => node);
  const others = unused.filter((part) => !nodes.map(machineOf).includes(machineOf(part.node)));
  const users = [...usersOf(tasks)];
  const setMode = (mode: string): string => skeinCommand('volume', 'update', '--mode', mode, name);
  const problem =
    `its data is on ${nodeNames(sources)}, but tasks of ${users.join(', ')} read a separate volume of that name on ${nodeNames(nodes)}. ` +
    `If each node should have its own, run "${setMode('per-node')}". Otherwise restart them, which brings them to the data and deletes nothing`;
  const commands = [
    ...(record?.mode === VolumeMode.LOOSE ? [setMode('follow')] : []),
    ...users.map((user) => skeinCommand('service', 'update', '--force', user)),
  ];
  const volumes = separateVolumes([...parts, ...others]);
  return { volumes, problem, command: commands.join(' && ') };
}

export function splitOf(
  view: View,
  volume: NamedVolume,
  mounts: readonly ServiceMount[],
  { reports, nowMs }: Reported,
): VolumeSplit | undefined {
  const { record, writtenMode } = volume;
  if (writtenMode === VolumeMode.PER_NODE) return ofHandMade(view, volume, reports);
  if (record?.operation || record?.unconfirmed) return undefined;
  if (reports.values().some(({ isLocal }) => !isLocal)) return undefined;
  const fixed = mounts.filter(({ name, mount }) => name === mount.source && !name.includes('{{'));
  const parts = partsOf(view, volume, fixed, { reports, nowMs });
  const hasUsers = parts.some(({ users }) => users.size > 0);
  const ofStrays = hasUsers
    ? undefined
    : ofReaders(view, volume, strayReaders(view, volume, fixed, reports), parts);
  if (ofStrays !== undefined) return ofStrays;
  if (parts.length < (record?.home === undefined ? 2 : 1)) return undefined;
  const volumes = separateVolumes(parts);
  // Outside stacks, a volume on each node is Swarm's documented default.
  const isProblem =
    writtenMode !== VolumeMode.LOOSE &&
    volumes.some(({ usedBy, size }) => usedBy.length > 0 || size?.bytes !== 0) &&
    fixed.some(({ mount }) => declaringStackOf(mount) !== undefined);
  return { volumes, ...(isProblem ? adviceOf(view, volume, parts) : { problem: '', command: '' }) };
}
