/** Starts the backups, the maintenance and the `after_restore` commands that are due. */
import { setTimeout as sleep } from 'node:timers/promises';
import { hostMs } from '../../../../shared/kit/env.ts';
import { hasHooks } from '../../../../shared/model/backups/backup-hooks.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import type { VolumeBackupState } from '../../../../shared/wire/gen/backups.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import {
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Write } from '../../../cluster/store/controller.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { View } from '../../../cluster/store/view.ts';
import { hookServiceOf } from '../backup-hooks.ts';
import { awaitsAfterRestore, backupStateOf, snapshotsInUse } from '../backup-state.ts';
import { settingsOf, volumeRecords } from '../stored.ts';
import { pastChangeMs } from '../untracked.ts';
import { failedAgain, isBackupDue, isMaintenanceDue, nextDue, scheduleText } from './core/due.ts';
import { whyNodeCannot } from './gaps.ts';
import { readOnlyTargets } from './hold.ts';
import { pointMembersOf } from './members.ts';
import { makePoint } from './point.ts';
import { dueAfterRestore } from './after-restore.ts';
import type { ClusterState } from './cluster-state.ts';
import { linkedHome, type Term } from './term.ts';
import { changeState, type Group, maintain, type Member } from './volume-backup.ts';

/** Of scheduled work. One long backup must not hold up all others. */
const RUNS_PER_NODE = 2;
/** After a manager's start the nodes need a moment to connect, which is no failure. */
const CONNECT_MS = 30_000;
const CONNECT_POLL_MS = 200;

type Entry = Member & { readonly state: VolumeBackupState | undefined };

/** Undefined for a volume without backups, or that no task has used yet. */
function entryOf(view: View, stored: Stored<VolumeRecord> | undefined): Entry | undefined {
  if (stored === undefined || stored.value.state === VolumeRecordState.NEW) return undefined;
  const { id, value: record } = stored;
  const backup = settingsOf(view, record)?.backup;
  return backup && { id, record, backup, state: backupStateOf(view, id) };
}

const nodeOf = ({ record }: Member): string => record.home?.nodeId ?? '';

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

  /**
   * Does not wait for the work that it starts, because long backups would use up the loop's 16 reconciles. That
   * work runs in the term's queue, which users' requests share.
   */
  *reconcile(id: string): Generator<Write, void> {
    const latest = this.#term.store.head((view) => entryOf(view, volumeRecords.get(view, id)));
    if (latest === undefined) return;
    yield* this.#followSchedule(latest);
    yield* this.#followSurroundings(latest);
    this.startIfDue(id);
  }

  startIfDue(id: string): void {
    // Nodes are asked to act only on what is committed.
    const entry = this.#term.store.view((view) => entryOf(view, volumeRecords.get(view, id)));
    if (entry?.state === undefined || !this.#isIdle(entry)) return;
    const step = dueAfterRestore(this.#term, entry, entry.state, this.#signal);
    if (step === undefined) this.#startDue(entry, isMaintenanceDue(entry.state));
    else this.#start([entry], step);
  }

  /** A request that a new leader gets waits for the volumes' nodes, as scheduled backups do (BAK87). */
  async awaitNodes(recordIds: readonly string[], signal: AbortSignal): Promise<void> {
    const isAwaited = (view: View, id: string): boolean => {
      const record = volumeRecords.get(view, id)?.value;
      const node = view.nodes.get(record?.home?.nodeId ?? '');
      if (record === undefined || node === undefined) return false;
      return node.status.state !== NodeStatusState.DOWN && this.#isConnecting(record);
    };
    while (this.#term.store.view((view) => recordIds.some((id) => isAwaited(view, id))))
      await sleep(CONNECT_POLL_MS, undefined, { signal });
  }

  /** The node's backups go before its maintenance. */
  #startDue(entry: Entry, wantsMaintenance: boolean): void {
    if (!this.#hasRoom(entry)) return;
    if (this.#isDue(entry)) return this.#startPoint(entry);
    if (!wantsMaintenance || !this.#mayWrite(entry) || this.#isBeingRestored(entry)) return;
    const isAnyDue = this.#term.store
      .view((view) => volumeRecords.all(view).flatMap((each) => entryOf(view, each) ?? []))
      .some((each) => nodeOf(each) === nodeOf(entry) && this.#isDue(each));
    if (!isAnyDue) this.#startCounted([entry], () => maintain(this.#term, entry, this.#signal));
  }

  #hasRoom(member: Member): boolean {
    return (this.#runs.get(nodeOf(member)) ?? 0) < RUNS_PER_NODE;
  }

  /** The volumes of the application that have this one's schedule. */
  #partsOf(member: Member): readonly Entry[] {
    return this.#term.store.view((view) =>
      pointMembersOf(view, member)
        .flatMap(({ id }) => entryOf(view, volumeRecords.get(view, id)) ?? [])
        .filter(({ backup }) => scheduleText(backup) === scheduleText(member.backup)),
    );
  }

  #startPoint(entry: Entry): void {
    const parts = this.#partsOf(entry);
    // A move may never end, and a failing part may always be in a retry, so the others do not wait for those.
    const isAwaited = (part: Entry): boolean =>
      part.record.operation === undefined &&
      part.state?.failure === undefined &&
      !this.#isIdle(part);
    if (parts.some(isAwaited)) return;
    const group: Group = [
      entry,
      ...parts.filter((each) => each.id !== entry.id && this.#isDue(each)),
    ];
    if (group.every((each) => this.#hasRoom(each)))
      this.#startCounted(group, () => this.#backUp(group, parts));
  }

  #isIdle({ id, record }: Entry): boolean {
    if (this.#term.queue.isBusy(id) || record.operation !== undefined) return false;
    return !this.#isConnecting(record);
  }

  #isConnecting(record: VolumeRecord): boolean {
    return this.#term.env.nowMs() < this.#startedMs + CONNECT_MS && !linkedHome(this.#term, record);
  }

  /** Work that may not write to its target stays due. */
  #mayWrite({ id, record, backup }: Entry): boolean {
    return this.#term.store.view(
      (view) =>
        !readOnlyTargets(view).some((name) => name.toLowerCase() === backup.to.toLowerCase()) &&
        !awaitsAfterRestore(view, { id, value: record }),
    );
  }

  #isDue(entry: Entry): boolean {
    const { state, backup } = entry;
    if (state?.schedule !== scheduleText(backup)) return false;
    const nowMs = this.#term.env.nowMs();
    const changedMs =
      state.failure && this.#term.store.view((view) => pastChangeMs(view, [entry.record], nowMs));
    return (
      isBackupDue(state, this.#term.env, changedMs) && this.#isIdle(entry) && this.#mayWrite(entry)
    );
  }

  /** Stores the next time of a new or changed schedule. */
  *#followSchedule(entry: Entry): Generator<Write, void> {
    const schedule = scheduleText(entry.backup);
    if (schedule === (entry.state?.schedule ?? '')) return;
    const nowMs = this.#term.env.nowMs();
    yield (tx) =>
      changeState(tx, entry, ({ failure }) => {
        const due = nextDue(schedule, this.#term.env);
        if (due.schedule === '' || due.dueAt !== undefined) return due;
        const text = `cannot back up volume ${entry.record.name}: its schedule has no next time`;
        return { ...due, failure: failedAgain(failure, text, nowMs) };
      });
  }

  async #backUp(group: Group, parts: readonly Member[]): Promise<void> {
    const { created } = await makePoint(
      this.#term,
      { group, parts, isScheduled: true },
      this.#signal,
    );
    if (group.length < parts.length) await this.#repeatIfRecovered(group[0]);
    const done = group.filter(({ id }) => created.some(({ backup }) => backup.recordId === id));
    for (const [first, ...others] of Map.groupBy(done, ({ backup }) => backup.to).values())
      if (first !== undefined)
        await this.#cluster.save([first, ...others], 'if changed', this.#signal);
  }

  /** A failed part is retried alone, which pauses no other. Once all work, a complete point is due (BAK33). */
  async #repeatIfRecovered(member: Member): Promise<void> {
    const { store, env } = this.#term;
    const parts = this.#partsOf(member);
    const works = (part: Entry): boolean =>
      part.state?.failure === undefined &&
      part.record.operation === undefined &&
      this.#mayWrite(part);
    if (!parts.every(works)) return;
    const dueAt = timestampOf(hostMs(env));
    await store.update((tx) => {
      for (const part of parts) changeState(tx, part, () => ({ dueAt }));
    });
  }

  /** Under another name, or in a drill. Pruning would delete files that the restore is about to read. */
  #isBeingRestored({ id }: Member): boolean {
    return this.#term.store.view(snapshotsInUse).some(({ recordId }) => recordId === id);
  }

  /** Stores in which service hooks run while only one can, and why a node that is up cannot make backups. */
  *#followSurroundings(entry: Entry): Generator<Write, void> {
    const { store, env, abilitiesOf } = this.#term;
    const { id, record, backup, state } = entry;
    const isOpen = hasHooks(backup) && backup.service === '' && !state?.hookService;
    const { service = '' } = isOpen
      ? store.view((view) => hookServiceOf(view, { id, value: record }, backup))
      : {};
    const error = store.view((view) => whyNodeCannot(view, record, backup, abilitiesOf));
    if (service === '' && error === state?.nodeFailure?.error) return;
    yield (tx) =>
      changeState(tx, entry, ({ hookService, nodeFailure }) => ({
        hookService: hookService || service,
        nodeFailure: error === undefined ? undefined : failedAgain(nodeFailure, error, env.nowMs()),
      }));
  }

  #startCounted(group: Group, work: () => Promise<void>): void {
    const count = (by: number): void => {
      for (const nodeId of new Set(group.map(nodeOf)))
        this.#runs.set(nodeId, (this.#runs.get(nodeId) ?? 0) + by);
    };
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
