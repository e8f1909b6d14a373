/** Sends a task to a node that has the sources of its bind mounts, or lets a node create them (BIND8 to BIND10). */
import { runsContainers } from '../../../../shared/model/data/host-paths.ts';
import { hasMountLabel } from '../../../../shared/model/data/mount-labels.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { SourceUse } from '../../../../shared/wire/gen/mounts.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { Write } from '../../../cluster/store/controller.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { declaredTaskData } from '../../../../shared/model/data/data.ts';
import {
  candidatesOf,
  createsOnOwnNode,
  findSources,
  hasContent,
  hasStartedWith,
  isAsked,
  nodeOfParent,
  nodesText,
  type Search,
  stateOn,
} from '../../../workloads/volumes/node-data/find-sources.ts';
import type { KnownPaths } from '../../../workloads/volumes/node-data/path-survey.ts';
import {
  locatesSources,
  ownSources,
  pathsOf,
  type Source,
  sourcesOf,
} from '../../../workloads/volumes/node-data/sources.ts';
import { mountsRecordOf, updateMountsRecord } from '../../../workloads/volumes/node-data/stored.ts';
import { dataPinOf } from './data-pin.ts';
import { hasStarted } from './evidence.ts';
import { nowhere, type Pin } from './pin.ts';
import { groupMembersOf } from '../../../workloads/volumes/host-groups.ts';

/** Beyond this many nodes, only those that create a source are recorded. */
const USES_MAX = 16;

type Surveyed = { readonly search: Search; readonly sources: readonly Source[] };

/** Undefined if the task has no source to look for. */
function surveyed(
  view: View,
  survey: KnownPaths,
  row: TaskRow,
  allowed: readonly string[] | undefined,
): Surveyed | 'asking' | undefined {
  const owner = view.services.get(row.serviceId);
  if (owner === undefined || !locatesSources(owner.spec)) return undefined;
  const task = claimantOf(row);
  const tiedTo = dataPinOf(view, task).homes;
  const sources = sourcesOf(view, { owner, task, tiedTo }, groupMembersOf(view, owner));
  if (sources.length === 0) return undefined;
  const paths = pathsOf(sources);
  const findings = new Map(
    paths.flatMap((path) => {
      const states = survey.known(path);
      return states === undefined ? [] : [[path, states] as const];
    }),
  );
  if (findings.size < paths.length) return 'asking';
  const nodes = [...view.nodes.all()];
  const search = { spec: owner.spec, nodes, allowed, isTied: tiedTo !== undefined, findings };
  const candidates = candidatesOf(search);
  if (!candidates.some(runsContainers)) return undefined;
  // As after a change of leader. The node answers soon, or is found to be down.
  const isAwaited = (source: Source): boolean =>
    !hasStartedWith(source) &&
    candidates.some((node) => isAsked(node) && !findings.get(source.path)?.has(node.id));
  return sources.some(isAwaited) ? 'asking' : { search, sources };
}

/** @param pin what the records of the task's data allow */
export function withSources(
  view: View,
  survey: KnownPaths | undefined,
  row: TaskRow,
  pin: Pin,
): Pin {
  if (survey === undefined) return pin;
  const asked = surveyed(view, survey, row, pin.homes);
  if (asked === undefined) return pin;
  if (asked === 'asking') return nowhere('asking the nodes for the sources of its bind mounts');
  const found = findSources(asked.search, asked.sources);
  const { homes, obstacle } = found;
  if (obstacle !== undefined)
    return nowhere(`${CAUSE_WORDS.directory}${obstacle.source.path}, which ${obstacle.text}`);
  const ids = homes.map(({ id }) => id).toSorted();
  const isNarrowed = candidatesOf(asked.search).some(
    ({ id }) => !ids.includes(id) && pin.homes?.includes(id) !== false,
  );
  const preferred = pin.preferred ?? nodeOfParent(asked.search, found)?.id;
  if (ids.length === 0 || !isNarrowed) return preferred === undefined ? pin : { ...pin, preferred };
  const paths = asked.sources.map(({ path }) => path).join(', ');
  return { ...pin, homes: ids, preferred, lead: `it needs ${nodesText(homes)} for ${paths}` };
}

/** Records the node in the transaction that assigns the task, and with that its permission to create directories. */
export function claimSources(
  tx: Transaction,
  survey: KnownPaths | undefined,
  { row, node, pin }: { readonly row: TaskRow; readonly node: Node; readonly pin: Pin },
  newId: () => string,
): boolean {
  if (survey === undefined) return true;
  const asked = surveyed(tx, survey, row, pin.homes);
  if (asked === undefined || asked === 'asking') return asked === undefined;
  const { homes, created } = findSources(asked.search, asked.sources);
  if (!homes.some(({ id }) => id === node.id)) return false;
  let sources = mountsRecordOf(tx, row.serviceId)?.sources ?? [];
  for (const source of asked.sources.filter(({ isOwn }) => isOwn)) {
    const { path, uses } = source;
    const old = uses.find(({ nodeId }) => nodeId === node.id);
    const state = stateOn(asked.search, path, node);
    const creates = created.includes(source) && (state === 'missing' || state === 'unknown');
    if (old === undefined && !creates && uses.length >= USES_MAX) continue;
    const isStarted = !creates && old?.isStarted === true;
    const use: SourceUse = {
      path,
      nodeId: node.id,
      isCreated: creates || (old?.isCreated === true && (isStarted || state === 'empty')),
      hadContent: hasContent(state) || (isStarted && old.hadContent),
      isStarted,
    };
    sources = old === undefined ? [...sources, use] : sources.with(sources.indexOf(old), use);
  }
  updateMountsRecord(tx, row.serviceId, { sources }, newId);
  return true;
}

/** The same for the task of a global service, which has had its node from the start. */
export function claimOwnNode(tx: Transaction, row: TaskRow, newId: () => string): void {
  if (!hasMountLabel(row.shared().serviceAnnotations.labels, 'createPath')) return;
  const { nodeId, serviceId } = row;
  const service = tx.services.get(serviceId);
  const added = (service === undefined ? [] : ownSources(tx, service, claimantOf(row)))
    .filter((source) => createsOnOwnNode(source, nodeId))
    .filter(({ uses }) => uses.every((use) => use.nodeId !== nodeId))
    .map(({ path }) => SourceUse.create({ path, nodeId, isCreated: true }));
  if (added.length === 0) return;
  const sources = [...(mountsRecordOf(tx, serviceId)?.sources ?? []), ...added];
  updateMountsRecord(tx, serviceId, { sources }, newId);
}

/** Ends the permission to create a directory once a task has started with it. */
export function noteStartedSources(
  view: View,
  { id }: Service,
  newId: () => string,
): Write | undefined {
  const recorded = mountsRecordOf(view, id)?.sources ?? [];
  const hasBegun = ({ path, nodeId, isStarted }: SourceUse): boolean =>
    !isStarted &&
    view.tasks
      .byNode(nodeId)
      .some(
        (row) =>
          row.serviceId === id &&
          hasStarted(row) &&
          declaredTaskData(claimantOf(row)).some(({ key }) => key === path),
      );
  const begun = recorded.filter(hasBegun);
  if (begun.length === 0) return undefined;
  const sources = recorded.map((use) => (begun.includes(use) ? { ...use, isStarted: true } : use));
  return (tx) => updateMountsRecord(tx, id, { sources }, newId);
}
