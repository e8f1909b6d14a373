/** Starts the backups, the maintenance and the `after_restore` commands that are due. */
import { hasHooks } from '../../../shared/model/backup-hooks.ts';
import type { VolumeBackupState } from '../../../shared/wire/gen/backups.ts';
import { VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../store/view.ts';
import { hookServiceOf } from '../../volumes/backup-hooks.ts';
import { awaitsAfterRestore, backupStateOf } from '../../volumes/backup-state.ts';
import { settingsOf, volumeRecords } from '../../volumes/records.ts';
import { failedAgain, isBackupDue, isMaintenanceDue, nextDue, scheduleText } from '../core/due.ts';
import { captureGroups } from '../core/groups.ts';
import { whyNodeCannot } from '../gaps.ts';
import { readOnlyTargets } from '../hold.ts';
import { dueAfterRestore } from './after-restore.ts';
import type { ClusterState } from './cluster-state.ts';
import { linkedHome, type Term } from './term.ts';
import { backUpGroup, changeState, type Group, maintain, type Member } from './volume-backup.ts';

/** Of scheduled work. One long backup must not hold up all others. */
const RUNS_PER_NODE = 2;
/** After a manager's start the nodes need a moment to connect, which is no failure. */
const CONNECT_MS = 30_000;

type Entry = Member & { readonly state: VolumeBackupState | undefined };

const entriesOf = (view: View): Entry[] =>
  volumeRecords.all(view).flatMap(({ id, value: record }) => {
    const backup = settingsOf(view, record)?.backup;
    return backup === undefined ? [] : [{ id, record, backup, state: backupStateOf(view, id) }];
  });

export class Scheduler {
  readonly #term: Term;
  readonly #cluster: Pick<ClusterState, 'save'>;
  readonly #signal: AbortSignal;
  readonly #startedMs: number;
  /** By node ID. */
  readonly #runs = new Map<string, number>();

  constructor(term: Term, cluster: Pick<ClusterState, 'save'>, signal: AbortSignal) {
    this.#term = term;
    this.#cluster = cluster;
    this.#signal = signal;
    this.#startedMs = term.env.nowMs();
  }

  /** Does not wait for the work that it starts. */
  async tick(): Promise<void> {
    const { store, env, queue } = this.#term;
    await this.#followSchedules();
    await this.#followSurroundings();
    const nowMs = env.nowMs();
    const idle = store
      .view(entriesOf)
      .filter(({ id, record }) => !queue.isBusy(id) && record.operation === undefined)
      .filter(({ record }) => record.state !== VolumeRecordState.NEW)
      .filter(
        ({ record }) => nowMs >= this.#startedMs + CONNECT_MS || linkedHome(this.#term, record),
      );
    for (const entry of idle) {
      const step = entry.state && dueAfterRestore(this.#term, entry, entry.state, this.#signal);
      if (step !== undefined) this.#start([entry], step);
    }
    // The others stay due.
    const writable = store.view((view) => {
      const readOnly = readOnlyTargets(view).map((name) => name.toLowerCase());
      return idle.filter(
        ({ id, record, backup }) =>
          !readOnly.includes(backup.to.toLowerCase()) &&
          !awaitsAfterRestore(view, { id, value: record }),
      );
    });
    const due = writable.filter(
      ({ id, state }) => !queue.isBusy(id) && state && isBackupDue(state, nowMs),
    );
    for (const group of captureGroups(due)) this.#startLimited(group, () => this.#backUp(group));
    for (const entry of writable) {
      if (queue.isBusy(entry.id) || !entry.state || !isMaintenanceDue(entry.state)) continue;
      if (this.#isBeingRestored(entry)) continue;
      this.#startLimited([entry], () => maintain(this.#term, entry, this.#signal));
    }
  }

  /** Stores the next time of each new or changed schedule. A volume has none until a task has used it. */
  async #followSchedules(): Promise<void> {
    const { store, env } = this.#term;
    const changed = store
      .view(entriesOf)
      .filter(({ record }) => record.state !== VolumeRecordState.NEW)
      .filter(({ backup, state }) => scheduleText(backup) !== (state?.schedule ?? ''));
    await Promise.all(
      changed.map((entry) =>
        store.update((tx) =>
          changeState(tx, entry, ({ failure }) => {
            const due = nextDue(scheduleText(entry.backup), env.nowMs());
            if (due.schedule === '' || due.dueAt !== undefined) return due;
            const text = `cannot back up volume ${entry.record.name}: its schedule has no next time`;
            return { ...due, failure: failedAgain(failure, text, env.nowMs()) };
          }),
        ),
      ),
    );
  }

  async #backUp(group: Group): Promise<void> {
    const { created } = await backUpGroup(this.#term, group, this.#signal);
    if (created.length > 0) await this.#cluster.save(group, 'if changed', this.#signal);
  }

  /** Under another name. Pruning would delete files that the restore is about to read. */
  #isBeingRestored({ id }: Member): boolean {
    const records = this.#term.store.view((view) => volumeRecords.all(view));
    return records.some(({ value }) => value.operation?.snapshot?.recordId === id);
  }

  /** Stores in which service hooks run while only one can, and why a node that is up cannot make backups. */
  async #followSurroundings(): Promise<void> {
    const { store, env, abilitiesOf } = this.#term;
    const changes = store.view((view) =>
      entriesOf(view).flatMap((entry) => {
        const { id, record, backup, state } = entry;
        if (record.state === VolumeRecordState.NEW) return [];
        const isOpen = hasHooks(backup) && backup.service === '' && !state?.hookService;
        const { service = '' } = isOpen ? hookServiceOf(view, { id, value: record }, backup) : {};
        const error = whyNodeCannot(view, record, backup, abilitiesOf);
        if (service === '' && error === state?.nodeFailure?.error) return [];
        return [{ entry, service, error }];
      }),
    );
    for (const { entry, service, error } of changes) {
      await store.update((tx) =>
        changeState(tx, entry, ({ hookService, nodeFailure }) => ({
          hookService: hookService || service,
          nodeFailure:
            error === undefined ? undefined : failedAgain(nodeFailure, error, env.nowMs()),
        })),
      );
    }
  }

  #startLimited(group: Group, work: () => Promise<void>): void {
    const nodeId = group[0].record.home?.nodeId ?? '';
    const count = (by: number) => this.#runs.set(nodeId, (this.#runs.get(nodeId) ?? 0) + by);
    if ((this.#runs.get(nodeId) ?? 0) >= RUNS_PER_NODE) return;
    count(1);
    this.#start(group, () => work().finally(() => count(-1)));
  }

  #start(group: Group, work: () => Promise<unknown>): void {
    const { queue, log } = this.#term;
    const ids = group.map(({ id }) => id);
    queue.run(ids, work).catch((error: unknown) => {
      if (!this.#signal.aborted) log.warn({ error }, 'cannot store the outcome of a backup');
    });
  }
}
