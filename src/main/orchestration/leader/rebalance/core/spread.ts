/**
 * How one service is spread over the nodes, and which moves improve that.
 *
 * A node's rank follows the scheduler's order (PL10, PL13, PL16): the service's preferences, outermost first, then
 * the service's tasks on the node, then all tasks on the node. A task moves only to a node that ranks strictly better
 * than its own would without it, which for a count means a difference of two. Each move therefore lowers the first
 * sum of squared counts that it changes, and only the last of these sums is shared between services. So moves end.
 */
import type { Profile } from '../../../../../shared/lanes/placement.ts';
import {
  type Constraint,
  matchesConstraints,
  parseConstraints,
  subjectLabel,
} from '../../../../../shared/model/placement/constraints.ts';
import { refuses } from '../../../../../shared/model/placement/host-offer.ts';
import { hasPlatform, hasRuntime } from '../../../../../shared/model/nodes/node-fit.ts';
import { canGetStoredImages } from '../../../../../shared/model/images/stored-images.ts';
import { hasPlugin } from '../../../../../shared/model/nodes/plugins.ts';
import {
  type Preference,
  preferenceOf,
} from '../../../../../shared/model/placement/preferences.ts';
import { add, type Host } from './host.ts';
import { hasFullDisk } from '../../../../../shared/model/nodes/disk-space.ts';

export type PlacedTask = { readonly id: string; readonly slot: number; readonly host: Host };

export type SpreadFacts = {
  readonly profile: Profile;
  /** The most restrictive of its networks. */
  readonly network: 'none' | 'overlay' | 'encrypted';
  readonly tasks: readonly PlacedTask[];
};

/** Which part of the rank a move improves. */
export type Gain = 'preference' | 'spread' | 'load';

type Level = Exclude<Preference, { readonly by: 'pack' }>;

/** A node's branch at one level. `penalty` is undefined where the branch's tasks count instead. */
type Branch = { readonly path: string; readonly penalty: number | undefined };

export class Spread {
  readonly #profile: Profile;
  readonly #network: SpreadFacts['network'];
  readonly #constraints: readonly Constraint[];
  readonly #levels: readonly Level[];
  readonly #onHost = new Map<Host, number>();
  readonly #inBranch = new Map<string, number>();
  readonly #branches = new Map<Host, readonly Branch[]>();
  /** Tasks that have not moved in this plan, the highest slot last. */
  readonly #unmoved: Map<Host, PlacedTask[]>;

  constructor({ profile, network, tasks }: SpreadFacts) {
    const parsed = parseConstraints(profile.constraints);
    this.#profile = profile;
    this.#network = network;
    this.#constraints = parsed.ok ? parsed.constraints : [];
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
    const groups = Map.groupBy(ranked, ({ host }) => {
      const kind = this.#network === 'none' ? '' : host.facts.network?.kind;
      return `${kind} ${this.#branchesOf(host).at(-1)?.path}`;
    });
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
      if (compareRanks(rank, bestRank) < 0 && this.fits(to, from)) [best, bestRank] = [to, rank];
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
      host.hold(this.#profile, by);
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

  /** The scheduler's filters, while the old task still runs. It applies them again to the new task (PL20). */
  fits(to: Host, from: Host): boolean {
    const profile = this.#profile;
    const { facts } = to;
    return (
      to.hasRoom(profile) &&
      !hasFullDisk(facts.plugins) &&
      (profile.replicasMax === 0 || (this.#onHost.get(to) ?? 0) < profile.replicasMax) &&
      matchesConstraints(this.#constraints, facts.subject) &&
      hasPlatform(facts, profile) &&
      hasRuntime(facts.plugins, profile.runtime) &&
      profile.plugins.every((plugin) => hasPlugin(facts.plugins, plugin)) &&
      !(profile.host?.refusable ?? []).some((what) => refuses(facts.plugins, what)) &&
      (profile.host?.storedImage !== true ||
        canGetStoredImages(facts.plugins, facts.subject.labels)) &&
      this.#sharesNetworks(to, from)
    );
  }

  /** PL77 and PL79: a task on an overlay network stays on its kind of node. */
  #sharesNetworks(to: Host, from: Host): boolean {
    if (this.#network === 'none') return true;
    const [a, b] = [to.facts.network?.kind, from.facts.network?.kind];
    if (this.#network === 'encrypted') return a === b && a !== 'plain-worker';
    return a === b || [a, b].every((kind) => kind?.endsWith('-worker'));
  }
}

export function compareRanks(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, i) => value !== b[i]);
  return at === -1 ? 0 : (a[at] ?? 0) - (b[at] ?? 0);
}
