/** Assigns tasks in a dry run, by their pins and the scheduler's filters. The scheduler may choose other nodes, so a tight fit can still fail. */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isLive } from '../../../../shared/model/states.ts';
import type { Node, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import type { KnownPaths } from '../../../workloads/volumes/node-data/path-survey.ts';
import { canRunTasks, profileOf } from '../../../../shared/model/placement/facts.ts';
import { compareRanks, Spread } from '../rebalance/core/spread.ts';
import { Hosts } from '../rebalance/read.ts';
import type { Context } from '../volume-moves/context.ts';
import { refusalsText, whyNoPlace } from '../volume-moves/targets.ts';
import { taskPinOf } from '../volumes/task-pin.ts';
import { requirementsOf } from '../../../../shared/model/placement/filters.ts';
import { pinned } from '../placement/shapes.ts';
import type { Profile } from '../../../../shared/model/placement/profile.ts';

export type DryRun = Context & {
  readonly tx: Transaction;
  readonly inventory: VolumeInventory;
  readonly paths: KnownPaths | undefined;
};

export type Wait = { readonly cause: string; readonly isTied: boolean };

/** A service's next task. */
type Placeable = { readonly task: Task; readonly profile: Profile; readonly spread: Spread };

export class Placer {
  readonly #run: DryRun;
  readonly #from: Node;
  readonly #targets: readonly Node[];
  readonly #hosts = new Hosts();
  readonly #services = new Map<string, Placeable>();

  constructor(run: DryRun, from: Node, targets: Iterable<Node>) {
    this.#run = run;
    this.#from = from;
    this.#targets = [...targets].filter(canRunTasks).toSorted((a, b) => (a.id < b.id ? -1 : 1));
    for (const node of this.#targets) this.#hosts.load(run.tx, node);
  }

  /** Returns why the tasks that are left wait, by ID. */
  placeAll(rows: readonly TaskRow[]): ReadonlyMap<string, Wait> {
    const waits = this.#placeInRounds(rows);
    if (waits.size === 0) return waits;
    // The old tasks hold their networks to some nodes only until they have stopped (PL77, PL79).
    this.#hosts.networks.vacate(this.#run.tx, this.#from.id);
    return this.#placeInRounds(rows.filter(({ id }) => waits.has(id)));
  }

  /** A task that joins another gets its turn again after that one. */
  #placeInRounds(rows: readonly TaskRow[]): ReadonlyMap<string, Wait> {
    const waits = new Map<string, Wait>();
    for (const row of rows) {
      const wait = this.#place(row, true);
      if (wait !== undefined) waits.set(row.id, wait);
    }
    return waits.size === rows.length
      ? waits
      : this.#placeInRounds(rows.filter(({ id }) => waits.has(id)));
  }

  /** Why the task would wait. It takes no room from others. */
  waitOf(row: TaskRow): Wait | undefined {
    return this.#place(row, false);
  }

  #place(row: TaskRow, assigns: boolean): Wait | undefined {
    const { tx, inventory, paths } = this.#run;
    const pin = taskPinOf(tx, row, inventory, { paths });
    const { problem, homes, lead } = pin;
    if (problem !== '') return { cause: problem, isTied: true };
    const { task, profile, spread } = this.#services.getOrInsertComputed(row.serviceId, () =>
      this.#read(row),
    );
    const { networks } = this.#hosts;
    const needs = requirementsOf(pinned(networks.limit(tx, profile, task), pin));
    const from = this.#hosts.of(this.#from);
    const allowed = this.#targets.filter(constraintTest(profile.constraints));
    const candidates = allowed
      .filter(({ id }) => homes?.includes(id) !== false)
      .map((node) => {
        const host = this.#hosts.of(node);
        const refusal = whyNoPlace(
          node,
          task.serviceAnnotations.name,
          spread.refusals(host, needs),
        );
        return { host, rank: spread.rank(host, from), refusal };
      });
    const [best] = candidates
      .filter(({ refusal }) => refusal === undefined)
      .toSorted((a, b) => compareRanks(a.rank, b.rank));
    if (best !== undefined) {
      if (!assigns) return undefined;
      spread.move(from, best.host);
      tx.tasks.patch(row.id, { nodeId: best.host.id, state: TaskState.ASSIGNED });
      networks.moved(tx.tasks.get(row.id) ?? row);
      return undefined;
    }
    if (this.#targets.length === 0)
      return { cause: 'no other node is ready and active', isTied: false };
    const cause =
      allowed.length === 0
        ? `no other active node meets its constraints (${profile.constraints.join(', ')})`
        : refusalsText(candidates.flatMap(({ refusal }) => refusal ?? [])) || lead;
    return { cause, isTied: false };
  }

  /** A replacement has the service's spec, whose placement may differ from the task's. */
  #read(row: TaskRow): Placeable {
    const { tx } = this.#run;
    const sample = row.toTask();
    const {
      task: spec = sample.spec,
      annotations: serviceAnnotations = sample.serviceAnnotations,
    } = tx.services.get(row.serviceId)?.spec ?? {};
    const task = { ...sample, spec, serviceAnnotations };
    const profile = profileOf(task);
    const tasks = tx.tasks
      .byService(row.serviceId)
      .filter(isLive)
      .map(({ id, slot, nodeId }) => ({
        id,
        slot,
        host: this.#hosts.of(tx.nodes.get(nodeId) ?? this.#from),
      }));
    const spread = new Spread(this.#hosts.networks.limit(tx, profile, task), tasks);
    return { task, profile, spread };
  }
}
