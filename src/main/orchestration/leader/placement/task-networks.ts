/**
 * Follows the tasks on overlay networks: counts those that have a node, including decisions that are not committed
 * yet, and keeps the network rules of those that wait for one up to date.
 */
import { WeakCache } from '../../../../shared/kit/weak-cache.ts';
import type { NetworkLimit } from '../../../../shared/model/placement/network-limits.ts';
import { isRefusedBy } from '../../../../shared/model/placement/network-limits.ts';
import {
  DEFAULT_NETWORK_DRIVER,
  isEncrypted,
  isIngressNetwork,
  networkDriver,
} from '../../../../shared/model/networks/networks.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, TaskShared } from '../../../cluster/store/view.ts';
import { RUNTIME_LABEL } from '../../../../shared/model/nodes/plugins.ts';
import { AS, meaning } from './meaning.ts';
import { NetworkUsage, type Use, type UsedNetwork } from './network-usage.ts';
import type { Profile } from '../../../../shared/model/placement/profile.ts';

/** What a task's networks add to its profile. */
export type NetworkRules = {
  /** Equal for equal rules. */
  readonly key: string;
  readonly limits: readonly NetworkLimit[];
  /** Nodes to use last. */
  readonly avoided: readonly string[];
};

export const NO_RULES: NetworkRules = { key: '', limits: [], avoided: [] };

export function limited(profile: Profile, rules: NetworkRules): Profile {
  if (rules === NO_RULES) return profile;
  const avoided = rules.avoided.map((id) => `affinity=node.id!=${id}`);
  return {
    ...profile,
    networkLimits: rules.limits,
    preferences: [...avoided, ...profile.preferences],
  };
}

/** The most nodes that a task can avoid. Each one adds a level to its placement preferences. */
const AVOIDED_MAX = 16;

export type Needs = {
  readonly key: string;
  readonly networks: readonly UsedNetwork[];
  /** The service has chosen its runtime, so both Docker Engines and Skein nodes may run it. */
  readonly isExempt: boolean;
};

/** Waiting tasks with the same needs. */
type Group = { readonly needs: Needs; readonly taskIds: Set<string>; rules: NetworkRules };

type Tracked = { readonly needs: Needs; group: Group | undefined; use: Use | undefined };

export class TaskNetworks {
  readonly #usage = new NetworkUsage();
  readonly #needs = new WeakCache<TaskShared, Needs>();
  readonly #tasks = new Map<string, Tracked>();
  readonly #groups = new Map<string, Group>();

  note(change: Change): void {
    const isRemoved = change.action === 'remove';
    if (change.kind === 'task' && change.object.attached) this.#task(change.object, isRemoved);
    if (change.kind === 'node')
      this.#usage.setNode(change.object.id, isRemoved ? undefined : change.object);
    if (change.kind === 'network' && isRemoved) this.#usage.removeNetwork(change.object.id);
  }

  /** The ids of the waiting tasks whose rules have changed since the last call. */
  refresh(): readonly string[] {
    const changed = this.#usage.takeChanged();
    if (changed === undefined) return [];
    return [...this.#groups.values()].flatMap((group) => {
      if (changed !== 'all' && !group.needs.networks.some(({ id }) => changed.has(id))) return [];
      const before = group.rules.key;
      group.rules = this.rulesFor(group.needs);
      return group.rules.key === before ? [] : [...group.taskIds];
    });
  }

  get canLimit(): boolean {
    return this.#usage.canLimit;
  }

  rulesOf(row: TaskRow): NetworkRules {
    return (row.attached ? this.#tasks.get(row.id)?.group?.rules : undefined) ?? NO_RULES;
  }

  /** Whether a waiting task may go to the node, after all decisions so far. */
  allows(taskId: string, nodeId: string): boolean {
    const needs = this.#tracked(taskId)?.needs;
    return needs === undefined || this.#allows(needs, nodeId);
  }

  /** Like `allows` and `propose`, for a task that is created with this node. */
  claimDraft(taskId: string, needs: Needs, nodeId: string): boolean {
    if (needs.networks.length === 0) return true;
    if (!this.#allows(needs, nodeId)) return false;
    const task = { needs, group: undefined, use: undefined };
    this.#tasks.set(taskId, task);
    this.#setUse(task, { nodeId, as: 'active' });
    return true;
  }

  /** Withdraws the claim of a task that was not created. */
  dropDraft(taskId: string): void {
    const task = this.#tracked(taskId);
    if (task !== undefined) this.#setUse(task, undefined);
    this.#tasks.delete(taskId);
  }

  #allows(needs: Needs, nodeId: string): boolean {
    const node = this.#usage.node(nodeId);
    return !this.#limits(needs).some((limit) => isRefusedBy(limit, node));
  }

  /** Counts a waiting task on this node from now on. Undefined withdraws a decision that was not committed. */
  propose(taskId: string, nodeId: string | undefined): void {
    const task = this.#tracked(taskId);
    if (task?.group === undefined) return;
    this.#setUse(task, nodeId === undefined ? undefined : { nodeId, as: 'active' });
  }

  #tracked(taskId: string): Tracked | undefined {
    return this.#tasks.size === 0 ? undefined : this.#tasks.get(taskId);
  }

  #task(row: TaskRow, isRemoved: boolean): void {
    const { id } = row;
    const as = isRemoved ? AS.none : meaning(row);
    const task = this.#tasks.get(id) ?? (as === AS.none ? undefined : this.#add(row));
    if (task === undefined) return;
    if (as === AS.waiting || as === AS.confirming) {
      const { needs } = task;
      task.group ??= this.#groups.getOrInsertComputed(needs.key, () => ({
        needs,
        taskIds: new Set(),
        rules: this.rulesFor(needs),
      }));
      task.group.taskIds.add(id);
      return;
    }
    task.group?.taskIds.delete(id);
    if (task.group?.taskIds.size === 0) this.#groups.delete(task.needs.key);
    task.group = undefined;
    if (as === AS.none) this.#tasks.delete(id);
    this.#setUse(
      task,
      as === AS.none ? undefined : { nodeId: row.nodeId, as: as === AS.held ? 'active' : 'ending' },
    );
  }

  #add(row: TaskRow): Tracked | undefined {
    const shared = row.shared();
    let needs = this.#needs.get(shared);
    if (needs === undefined) {
      needs = needsOf(row);
      this.#needs.set(shared, needs);
    }
    if (needs.networks.length === 0) return undefined;
    return this.#tasks.getOrInsert(row.id, { needs, group: undefined, use: undefined });
  }

  #setUse(task: Tracked, use: Use | undefined): void {
    const before = task.use;
    if (before?.nodeId === use?.nodeId && before?.as === use?.as) return;
    task.use = use;
    for (const network of task.needs.networks) {
      if (use !== undefined) this.#usage.count(network, use, 1);
      if (before !== undefined) this.#usage.count(network, before, -1);
    }
  }

  #limits({ networks, isExempt }: Needs): readonly NetworkLimit[] {
    return networks
      .flatMap(({ id }) => this.#usage.limitsOf(id))
      .filter(({ rule }) => rule !== 'kind' || !isExempt);
  }

  rulesFor(needs: Needs): NetworkRules {
    const limits = this.#limits(needs);
    // A first task on a worker without WireGuard would confine an encrypted network to that host.
    const isFirst =
      needs.networks.some((network) => network.isEncrypted) &&
      limits.every(({ rule }) => rule !== 'encryption');
    const avoided = isFirst
      ? Iterator.from(this.#usage.plainWorkers).take(AVOIDED_MAX).toArray()
      : [];
    if (limits.length + avoided.length === 0) return NO_RULES;
    return { key: JSON.stringify([limits, avoided]), limits, avoided };
  }
}

export function needsOf(row: Pick<TaskRow, 'toTask'>): Needs {
  const { networks: attachments, serviceAnnotations } = row.toTask();
  const networks = attachments.flatMap(({ network }) => {
    if (network === undefined) return [];
    const { id, spec } = network;
    const isOverlay = networkDriver(spec) === DEFAULT_NETWORK_DRIVER && !isIngressNetwork(spec);
    return isOverlay ? [{ id, name: spec.annotations.name, isEncrypted: isEncrypted(spec) }] : [];
  });
  const isExempt = (serviceAnnotations.labels[RUNTIME_LABEL] ?? '') !== '';
  return { key: `${isExempt} ${networks.map(({ id }) => id).join()}`, networks, isExempt };
}
