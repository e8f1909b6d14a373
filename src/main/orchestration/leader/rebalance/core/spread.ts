/**
 * How one service is spread over the nodes, and which moves improve that.
 *
 * A node's rank follows the scheduler's order (PL10, PL13, PL16): the service's preferences, outermost first, then
 * the service's tasks on the node, then all tasks on the node. A task moves only to a node that ranks strictly better
 * than its own would without it, which for a count means a difference of two. Each move therefore lowers the first
 * sum of squared counts that it changes, and only the last of these sums is shared between services. So moves end.
 */
import type { Profile } from '../../../../../shared/model/placement/profile.ts';
import {
  matchesConstraints,
  subjectLabel,
} from '../../../../../shared/model/placement/constraints.ts';
import {
  type Preference,
  preferenceOf,
} from '../../../../../shared/model/placement/preferences.ts';
import { add, type Host } from '../../../../../shared/model/placement/host.ts';
import {
  type FilterName,
  type Requirements,
  requirementsOf,
} from '../../../../../shared/model/placement/filters.ts';

export type PlacedTask = { readonly id: string; readonly slot: number; readonly host: Host };

/** Which part of the rank a move improves. */
export type Gain = 'preference' | 'spread' | 'load';

type Level = Exclude<Preference, { readonly by: 'pack' }>;

/** A node's branch at one level. `penalty` is undefined where the branch's tasks count instead. */
type Branch = { readonly path: string; readonly penalty: number | undefined };

export class Spread {
  readonly #requirements: Requirements;
  readonly #levels: readonly Level[];
  readonly #onHost = new Map<Host, number>();
  readonly #inBranch = new Map<string, number>();
  readonly #branches = new Map<Host, readonly Branch[]>();
  /** Tasks that have not moved in this plan, the highest slot last. */
  readonly #unmoved: Map<Host, PlacedTask[]>;

  constructor(profile: Profile, tasks: readonly PlacedTask[]) {
    this.#requirements = requirementsOf(profile);
    this.#levels = profile.preferences
      .flatMap((text) => preferenceOf(text) ?? [])
      .filter((preference) => preference.by !== 'pack');
    const bySlot = tasks.toSorted((a, b) => a.slot - b.slot);
    this.#unmoved = Map.groupBy(bySlot, ({ host }) => host);
    for (const { host } of tasks) this.#count(host, 1);
  }

  /** The nodes that have a task to give, the worst ranked first. Of equivalent nodes only the worst is listed. */
  sources(isReady: (host: Host) => boolean): readonly Host[] {
    const ranked = [...this.#unmoved.keys()]
      .filter(isReady)
      .map((host) => ({ host, rank: this.rank(host, host) }))
      .toSorted((a, b) => compareRanks(b.rank, a.rank));
    const groups = Map.groupBy(ranked, ({ host }) => this.#branchesOf(host).at(-1)?.path);
    return [...groups.values()].flatMap(([worst]) => worst?.host ?? []);
  }

  hasTaskOn(host: Host): boolean {
    return this.#unmoved.has(host);
  }

  /** The best node for a task that is on `from`, if that is an improvement. */
  bestTarget(from: Host, targets: readonly Host[]): { to: Host; gain: Gain } | undefined {
    const own = this.rank(from, from);
    let best: Host | undefined;
    let bestRank = own;
    for (const to of targets) {
      const rank = this.rank(to, from);
      if (compareRanks(rank, bestRank) < 0 && this.refusals(to).length === 0)
        [best, bestRank] = [to, rank];
    }
    if (best === undefined) return undefined;
    const at = bestRank.findIndex((value, i) => value !== own[i]) - this.#levels.length;
    if (at < 0) return { to: best, gain: 'preference' };
    return { to: best, gain: at === 0 ? 'spread' : 'load' };
  }

  /** Counts one of the tasks on `from` as being on `to`. Undefined if there is none left. */
  move(from: Host, to: Host): PlacedTask | undefined {
    const task = this.#unmoved.get(from)?.pop();
    if (task === undefined) return undefined;
    if (this.#unmoved.get(from)?.length === 0) this.#unmoved.delete(from);
    for (const [host, by] of [
      [from, -1],
      [to, 1],
    ] as const) {
      this.#count(host, by);
      host.tasks += by;
      host.hold(this.#requirements, by);
    }
    return task;
  }

  /** Without the task that would leave `from`. Lower is better. */
  rank(host: Host, from: Host): readonly number[] {
    const left = this.#branchesOf(from);
    const leaves = Number(host === from);
    return [
      ...this.#branchesOf(host).map(
        ({ path, penalty }, level) =>
          penalty ?? (this.#inBranch.get(path) ?? 0) - Number(path === left[level]?.path),
      ),
      (this.#onHost.get(host) ?? 0) - leaves,
      host.tasks - leaves,
    ];
  }

  #count(host: Host, by: 1 | -1): void {
    add(this.#onHost, host, by);
    for (const { path } of this.#branchesOf(host)) add(this.#inBranch, path, by);
  }

  #branchesOf(host: Host): readonly Branch[] {
    if (this.#levels.length === 0) return [];
    return this.#branches.getOrInsertComputed(host, ({ facts: { subject } }) => {
      let path = '';
      return this.#levels.map((level) => {
        if (level.by === 'label') {
          path += JSON.stringify(subjectLabel(level.label, subject) ?? '');
          return { path, penalty: undefined };
        }
        const penalty = Number(!matchesConstraints([level.constraint], subject));
        path += penalty;
        return { path, penalty };
      });
    });
  }

  /** The filters that keep one more task off a node. The scheduler applies them again to the new task (PL20). */
  refusals(host: Host, task = this.#requirements): readonly FilterName[] {
    return host.refusals(task, this.#onHost.get(host));
  }
}

export function compareRanks(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, i) => value !== b[i]);
  return at === -1 ? 0 : (a[at] ?? 0) - (b[at] ?? 0);
}
