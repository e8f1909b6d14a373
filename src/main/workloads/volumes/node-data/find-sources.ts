/** Decides from the nodes' answers where a task finds its bind sources, and which of them are created (BIND8 to BIND10). */
import { shellQuote } from '../../../../shared/kit/shell-quote.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import { type PathState, runsContainers } from '../../../../shared/model/data/host-paths.ts';
import { hasMountAbility } from '../../../../shared/model/data/mount-labels.ts';
import { bindModeOf } from '../../../../shared/model/data/node-data.ts';
import { hasRuntime } from '../../../../shared/model/nodes/node-fit.ts';
import { RUNTIME_LABEL } from '../../../../shared/model/nodes/plugins.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { machineOf } from '../machines.ts';
import type { PathFindings } from './path-survey.ts';
import { parentsOf, type Source } from './sources.ts';

export type Search = {
  readonly spec: ServiceSpec;
  readonly nodes: readonly Node[];
  /** The nodes that the task's other data and its group allow; undefined for any. */
  readonly allowed: readonly string[] | undefined;
  /** Recorded data decides the node, whatever another node has. */
  readonly isTied: boolean;
  readonly findings: PathFindings;
};

export type Found = {
  readonly homes: readonly Node[];
  readonly created: readonly Source[];
  /** Why the task can start nowhere. The text continues "directory PATH". */
  readonly obstacle?: { readonly source: Source; readonly text: string };
};

export const stateOn = ({ findings }: Search, path: string, node: Node): PathState =>
  runsContainers(node) ? (findings.get(path)?.get(node.id) ?? 'unknown') : 'missing';

export const hasContent = (state: PathState): boolean =>
  state === 'content' || state === 'portable';

export const isAsked = (node: Node): boolean =>
  node.status.state === NodeStatusState.READY && hasMountAbility(node, 'paths');

export const hasStartedWith = ({ uses }: Source): boolean => uses.some((use) => use.isStarted);

export const countMachines = (nodes: readonly Node[]): number => new Set(nodes.map(machineOf)).size;

/** The nodes that the service could use if they were available. */
export const candidatesOf = ({ nodes, spec }: Search): readonly Node[] =>
  nodes
    .filter(({ description }) =>
      hasRuntime(description?.engine?.plugins, spec.annotations.labels[RUNTIME_LABEL] ?? ''),
    )
    .filter(constraintTest(spec.task.placement?.constraints ?? []));

const NAMES_SHOWN = 5;

/** Such as "node a" or "nodes a, b (down)". */
export function nodesText(nodes: readonly Node[]): string {
  const names = [...new Map(nodes.map((node) => [machineOf(node), node])).values()]
    .map((node) => (node.description?.hostname ?? node.id) + conditionOf(node))
    .toSorted();
  const more = names.length > NAMES_SHOWN ? ` and ${names.length - NAMES_SHOWN} more` : '';
  return `${names.length === 1 ? 'node' : 'nodes'} ${names.slice(0, NAMES_SHOWN).join(', ')}${more}`;
}

function conditionOf({ status, spec }: Node): string {
  if (status.state !== NodeStatusState.READY) return ' (down)';
  if (spec.availability === NodeSpecAvailability.ACTIVE) return '';
  return spec.availability === NodeSpecAvailability.DRAIN ? ' (drained)' : ' (paused)';
}

export const mkdirText = ({ path }: Source): string => `mkdir -p ${shellQuote(path)}`;

const isUnpinned = ({ spec }: Search): boolean => bindModeOf(spec) === 'unpinned';

/** Whether this node may create the directory, which it may not where that has held data (GONE1). */
function mayCreate(search: Search, source: Source, node: Node): boolean {
  const isGone = source.guards.some(
    ({ path, home }) => home?.nodeId === node.id && stateOn(search, path, node) === 'missing',
  );
  if (isGone || !(source.isCreatable || source.isForced)) return false;
  if (source.isForced || (source.writes && isUnpinned(search))) return true;
  return source.isPerNode
    ? !source.uses.some((use) => use.isStarted && use.nodeId === node.id)
    : !hasStartedWith(source);
}

/** An empty directory does not stand in for one that the service has used on another node. */
function isUsable(search: Search, source: Source, node: Node): boolean {
  const state = stateOn(search, source.path, node);
  if (state !== 'empty') return hasContent(state);
  if (isUnpinned(search) || (source.isPerNode && source.writes)) return true;
  const started = source.uses.filter((use) => use.isStarted && (use.hadContent || use.isCreated));
  return started.length === 0 || source.uses.some(({ nodeId }) => nodeId === node.id);
}

class Narrowing {
  homes: readonly Node[];
  readonly created: Source[] = [];
  readonly #search: Search;
  readonly #candidates: readonly Node[];

  constructor(search: Search) {
    const { allowed } = search;
    this.#search = search;
    this.#candidates = candidatesOf(search);
    this.homes = this.#candidates.filter((node) => allowed?.includes(node.id) ?? isAvailable(node));
  }

  /** Narrows the homes, unless that would leave none. */
  #keep(test: (node: Node) => boolean): boolean {
    const kept = this.homes.filter(test);
    if (kept.length > 0) this.homes = kept;
    return kept.length > 0;
  }

  #with(source: Source, test: (state: PathState) => boolean): readonly Node[] {
    return this.#candidates.filter((node) => test(stateOn(this.#search, source.path, node)));
  }

  /** Whether each node gets a directory of its own, whatever the others have. */
  #isCreatedOnEach(source: Source): boolean {
    const { isPerNode, writes, uses } = source;
    const isAnywhere = (test: (state: PathState) => boolean): boolean =>
      this.#with(source, test).length > 0;
    if (!isPerNode || isAnywhere((state) => state === 'portable')) return false;
    // A user may have filled a directory that the tasks only read.
    if (!writes && isAnywhere((state) => state === 'content' || state === 'unknown')) return false;
    return (
      uses.some(({ isCreated }) => isCreated) ||
      (isUnpinned(this.#search) && hasStartedWith(source))
    );
  }

  isFound(source: Source): boolean {
    return !this.#isCreatedOnEach(source) && this.#with(source, hasContent).length > 0;
  }

  /** @returns why the task cannot go to a node that has the content */
  goToContent(source: Source): string | undefined {
    const search = this.#search;
    const holders = this.#with(source, hasContent);
    const isKnown = (node: Node): boolean => source.uses.some(({ nodeId }) => nodeId === node.id);
    // Replicas with their own data need more nodes than have content.
    const needsMore =
      source.isPerNode &&
      source.writes &&
      countMachines(holders.filter(isAvailable)) < concurrencyOf(search.spec) &&
      holders.some(isAvailable);
    // A node that cannot be asked rejects the task if it lacks the path.
    const serves = (node: Node): boolean => {
      const state = stateOn(search, source.path, node);
      if (state === 'unknown') return hasStartedWith(source);
      return (
        hasContent(state) ||
        (state === 'empty' && (needsMore || (hasStartedWith(source) && isKnown(node))))
      );
    };
    if (this.#keep(serves)) return undefined;
    const isApart = search.isTied || holders.some(isAvailable);
    if ((isApart || isUnpinned(search)) && this.#keep((node) => isUsable(search, source, node)))
      return undefined;
    if (!isApart)
      return `is on ${nodesText(holders)}. Make that node available, or copy the directory to another`;
    return (
      `is on ${nodesText(holders)}, but other data keeps the task on ${nodesText(this.homes)}. ` +
      `Copy it there${hasStartedWith(source) ? '' : `, or start empty by running there: ${mkdirText(source)}`}`
    );
  }

  /** @returns why the directory can be neither found nor created */
  useOrCreate(source: Source): string | undefined {
    const search = this.#search;
    const isOnEach = this.#isCreatedOnEach(source);
    const usable = (node: Node): boolean => isUsable(search, source, node);
    if ((!isOnEach && this.#keep(usable)) || !source.isOwn) return undefined;
    const silent = this.#with(source, (state) => state === 'unknown');
    const isCertain = silent.length === 0 || search.isTied || countMachines(this.#candidates) === 1;
    const creates = (node: Node): boolean =>
      (isCertain || isOnEach || source.isForced) && mayCreate(search, source, node);
    if (this.#keep((node) => creates(node) || usable(node))) {
      if (this.homes.some(creates)) this.created.push(source);
      // Replicas that only read must see what a user puts there later.
      if (!source.isPerNode && concurrencyOf(search.spec) > 1)
        this.#keep(({ id }) => source.uses.some((use) => use.isCreated && use.nodeId === id));
      return undefined;
    }
    if (this.#keep((node) => silent.includes(node))) return undefined;
    if (hasStartedWith(source)) {
      const former = this.#candidates.filter(usable);
      if (former.length > 0 && !former.some(isAvailable))
        return `is on ${nodesText(former)}. Make that node available, or copy the directory to another`;
      const where = silent.length > 0 ? `may be on ${nodesText(silent)}, and ` : '';
      return `${where}is on no node that can take the task. Restore it on one of them`;
    }
    // The engine refuses a missing file, and names it.
    if (!source.isCreatable) return undefined;
    return isCertain
      ? `is missing, but has held data or is inside a directory that has. Restore that, or start empty by running on its node: ${mkdirText(source)}`
      : `may be on ${nodesText(silent)}. Wait for that node, or start empty by running on another: ${mkdirText(source)}`;
  }
}

/** A task of a global service has its node, and does not wait for the others' answers. */
export const createsOnOwnNode = (
  { writes, isCreatable, uses, guards }: Source,
  nodeId: string,
): boolean =>
  writes &&
  isCreatable &&
  !uses.some((use) => use.isStarted && use.nodeId === nodeId) &&
  !guards.some(({ home }) => home?.nodeId === nodeId);

/** Content decides first. An empty directory may be all that is left of a failed start. */
export function findSources(search: Search, sources: readonly Source[]): Found {
  if (concurrencyOf(search.spec) === Infinity) {
    const homes = candidatesOf(search);
    const isCreated = (source: Source): boolean =>
      source.isForced || homes.some(({ id }) => createsOnOwnNode(source, id));
    return { homes, created: sources.filter(isCreated) };
  }
  const narrowing = new Narrowing(search);
  if (narrowing.homes.length === 0) return { homes: [], created: [] };
  const found = sources.filter((source) => narrowing.isFound(source));
  for (const source of new Set([...found, ...sources])) {
    const text = found.includes(source)
      ? narrowing.goToContent(source)
      : narrowing.useOrCreate(source);
    if (text !== undefined && source.isOwn)
      return { homes: [], created: [], obstacle: { source, text } };
  }
  return { homes: narrowing.homes, created: narrowing.created };
}

/** A new directory belongs beside its neighbours: in the project's directory, or on a disk that only one node has. */
export function nodeOfParent(search: Search, { homes, created }: Found): Node | undefined {
  const nearest = created
    .filter(({ isPerNode }) => !isPerNode)
    .flatMap(parentsOf)
    .map((path) =>
      homes.filter((node) => !['missing', 'unknown'].includes(stateOn(search, path, node))),
    )
    .find(({ length }) => length > 0);
  return nearest !== undefined && countMachines(nearest) === 1 && nearest.length < homes.length
    ? nearest[0]
    : undefined;
}
