/** Shows moves, failovers and restores until they end, and turns their results into exit codes. */
import { POLL_MS } from '../../../shared/client/changes.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { heldServiceIds } from '../../../shared/client/held-services.ts';
import { isGone, Outage } from '../../../shared/client/outage.ts';
import { unlessUnanswered } from '../../../shared/client/unanswered.ts';
import { escapeNewlines } from '../../../shared/kit/message-lines.ts';
import { isAbandoned } from '../../../shared/model/services/job-runs.ts';
import { operationText, operationVerb } from '../../../shared/model/data/volume-moves.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition } from '../../../shared/wire/gen/types.ts';
import {
  SetAsideDataReason,
  VolumeOperationKind,
  type VolumeOutcome,
} from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { BriefTerminal } from '../brief-terminal.ts';
import { CommandError } from '../command-error.ts';
import { wrap } from '../present/table.ts';
import { progressOn } from '../rollout/progress.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { untilInterrupted, waitForServices, type WaitOptions } from '../rollout/wait.ts';
import { boundServices } from '../../../shared/client/consequences/facts.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';

/** How long a node may take to report a volume, also to a new leader. */
const REPORT_MS = 30_000;
const WIDTH_DEFAULT = 80;
const AFTERWARDS = 'the work continues in the cluster; "skein volume ls" shows it';

export type WaitFlags = {
  /** For the whole wait; 0 for no limit. */
  readonly timeoutMs: number;
  readonly quiet: boolean;
};

/** One command's wait for volumes, and then for their services. */
export class VolumeWatch {
  readonly #cluster: Cluster;
  readonly #terminal: Terminal;
  readonly #isQuiet: boolean;
  readonly #deadlineMs: number;
  /** Repeats the progress where lines are not redrawn. */
  readonly #log: BriefTerminal;
  /** By volume: the step of the last line. */
  readonly #shown = new Map<string, string>();
  #drawn = 0;

  constructor(cluster: Cluster, terminal: Terminal, { timeoutMs, quiet }: WaitFlags) {
    this.#cluster = cluster;
    this.#terminal = terminal;
    this.#log = new BriefTerminal(terminal);
    this.#isQuiet = quiet;
    this.#deadlineMs = timeoutMs > 0 ? cluster.clock.nowMs() + timeoutMs : Infinity;
  }

  /** Repeats the check until it is true, also across an election. Ctrl-C ends only the wait. */
  async until(check: () => Promise<boolean>): Promise<void> {
    const { clock } = this.#cluster;
    const outage = new Outage(clock.nowMs, {
      givenUp: (why, seconds) => `no answer from a leader for ${seconds} s: ${why}; ${AFTERWARDS}`,
    });
    const isDone = async (signal: AbortSignal): Promise<boolean> => {
      const leftMs = this.#deadlineMs - clock.nowMs();
      if (leftMs <= 0) throw new ClientError('timeout', `timed out; ${AFTERWARDS}`);
      try {
        const result = await unlessUnanswered(check(), leftMs, signal);
        outage.over();
        return result;
      } catch (error) {
        if (!isGone(error)) throw error;
        outage.goesOn(error);
        return false;
      }
    };
    await untilInterrupted(async (signal) => {
      try {
        while (!(await isDone(signal))) await clock.sleep(POLL_MS, signal);
      } catch (error) {
        if (!signal.aborted) throw error;
        throw new ClientError('interrupted', `interrupted; ${AFTERWARDS}`, { cause: error });
      }
    });
  }

  /** Shows these volumes' operations until none is pending. Returns those that still exist, as they are then. */
  volumes(
    ids: readonly string[],
    isPending: (volume: NamedVolume) => boolean,
    whilePending?: () => Promise<unknown>,
  ): Promise<readonly NamedVolume[]> {
    return this.#matching(({ id }) => ids.includes(id), isPending, whilePending);
  }

  async #matching(
    matches: (volume: NamedVolume) => boolean,
    isPending: (volume: NamedVolume) => boolean,
    whilePending?: () => Promise<unknown>,
  ): Promise<readonly NamedVolume[]> {
    let volumes: readonly NamedVolume[] = [];
    let isOver = false;
    await this.until(async () => {
      const all = await this.#cluster.volumes.ListNamedVolumes({});
      volumes = all.volumes.filter(matches);
      // An answer may come after a timeout.
      if (!this.#isQuiet && !isOver) this.#show(volumes.filter(isPending));
      if (volumes.some(isPending)) await whilePending?.();
      return !volumes.some(isPending);
    }).finally(() => {
      isOver = true;
      this.#log.endStatus();
    });
    return volumes;
  }

  /** Waits until the replicated services of these volumes run, or those of their stack if all were stopped. Returns them. */
  async services(volumes: readonly NamedVolume[]): Promise<readonly Service[]> {
    const names = new Set(volumes.flatMap(boundServices));
    if (names.size === 0) return [];
    const isWholeStack = volumes.some((volume) => otherPartsOf(volume).length > 0);
    const filters = { names: isWholeStack ? [] : [...names] };
    const list = () => this.#cluster.control.ListServices({ filters });
    const { services } = await resuming(this.#cluster, list);
    const users = services.filter(({ spec }) => names.has(spec.annotations.name));
    const stacks = new Set(users.flatMap((service) => stackOf(service) ?? []));
    const wasStopped = (service: Service): boolean =>
      stacks.has(stackOf(service) ?? '') &&
      service.spec.task.restart?.condition !== RestartPolicyRestartCondition.NONE;
    const held = await resuming(this.#cluster, () => heldServiceIds(this.#cluster));
    const awaited = services.filter(
      (service) => (users.includes(service) || wasStopped(service)) && !held.includes(service.id),
    );
    await this.running(awaited);
    return awaited;
  }

  /** Waits until the replicated ones of these services run. An abandoned job starts no task (SVC73). */
  async running(services: readonly Service[]): Promise<void> {
    const waited = services
      .filter(({ spec }) => spec.mode?.case === 'replicated' && !isAbandoned(spec))
      .map(({ id, spec }) => ({ id, name: spec.annotations.name, acceptsRollback: true }));
    await waitForServices(this.#cluster, waited, this.options);
  }

  /** For a wait for services, with the time that is left now. */
  get options(): WaitOptions {
    const leftMs = Math.max(1, this.#deadlineMs - this.#cluster.clock.nowMs());
    const progress = progressOn(this.#terminal, this.#isQuiet);
    return { timeoutMs: leftMs === Infinity ? 0 : leftMs, progress };
  }

  /** Waits until the operation has ended for all its volumes, and returns them. @throws CommandError if one has failed */
  async members(operationId: string): Promise<readonly NamedVolume[]> {
    const members = await this.#matching(
      (volume) =>
        isInOperation(volume, operationId) || volume.record?.outcome?.operationId === operationId,
      (volume) => isInOperation(volume, operationId),
    );
    for (const { name, record } of members)
      if (record?.outcome !== undefined) requireSuccess(name, record.outcome);
    return members;
  }

  /** Waits until the other parts of the volume's restore or revert have swapped. @throws CommandError if one has failed */
  async otherParts(volume: NamedVolume, operationId: string): Promise<void> {
    const names = otherPartsOf(volume);
    if (names.length === 0) return;
    const others = await this.#matching(
      ({ name }) => names.includes(name),
      ({ record }) => [record?.operation?.id, record?.unswapped?.id].includes(operationId),
    );
    for (const { name, record } of others)
      if (record?.outcome?.operationId === operationId) requireSuccess(name, record.outcome);
  }

  /** @throws CommandError if anything but a move has replaced the data that the volume had */
  async requireSameData({ id, name, record: before }: NamedVolume): Promise<void> {
    const [volume] = await this.volumes([id], () => false);
    if (volume?.record === undefined) throw new CommandError('the volume was removed meanwhile');
    const { epoch, setAside } = volume.record;
    const from = before?.epoch ?? epoch;
    const moves = setAside.filter(
      (data) => data.reason === SetAsideDataReason.MOVED && data.epoch >= from,
    );
    if (epoch === from + moves.length) return;
    throw new CommandError(
      `another operation, such as a failover, has replaced the data of volume ${name} while this command waited; ` +
        `check the data, and see "skein volume inspect ${name}"`,
    );
  }

  /** @throws CommandError unless the volume's node reports it there. */
  async requirePlace({ id, name }: NamedVolume, isPooled: boolean): Promise<void> {
    const { clock } = this.#cluster;
    const endMs = clock.nowMs() + REPORT_MS;
    await this.until(async () => {
      const { volumes } = await this.#cluster.volumes.ListNamedVolumes({});
      if (volumes.find((each) => each.id === id)?.isPooled === isPooled) return true;
      if (clock.nowMs() < endMs) return false;
      throw new CommandError(
        `volume ${name} has moved, but its node does not report it ${isPooled ? 'in' : 'outside'} a pool; ` +
          'upgrade all managers and the node, and run the command again',
      );
    });
  }

  #show(volumes: readonly NamedVolume[]): void {
    const terminal = this.#terminal;
    if (terminal.live) {
      const width = Math.max(1, (terminal.progressColumns ?? WIDTH_DEFAULT) - 1);
      const lines = volumes.flatMap((volume) => wrap(lineOf(volume), width));
      terminal.redraw(this.#drawn, lines.map((line) => `${line}\n`).join(''));
      this.#drawn = lines.length;
      return;
    }
    for (const volume of volumes) {
      const step = lineOf({ ...volume, progress: undefined });
      if (this.#shown.get(volume.id) !== step) this.#log.err(`${lineOf(volume)}\n`);
      this.#shown.set(volume.id, step);
    }
    this.#log.status(volumes.map(lineOf).join('; '));
  }
}

/** The volumes of the other parts, if the last operation was a restore or revert of several (BAK40). */
function otherPartsOf({ record }: NamedVolume): readonly string[] {
  const { outcome, jointRestore } = record ?? {};
  const isLast = outcome?.kind === VolumeOperationKind.RESTORE || outcome?.isRevert === true;
  return isLast ? (jointRestore?.otherNames ?? []) : [];
}

function isInOperation({ record }: NamedVolume, operationId: string): boolean {
  const { operation, outcome, trial } = record ?? {};
  const ids = [operation?.id, operation?.undoes?.operationId, trial && outcome?.operationId];
  return ids.includes(operationId);
}

function requireSuccess(name: string, outcome: VolumeOutcome): void {
  if (outcome.error !== '')
    throw new CommandError(`cannot ${operationVerb(outcome)} volume ${name}: ${outcome.error}`);
}

function lineOf(volume: NamedVolume): string {
  const { record, progress } = volume;
  const error = record?.outcome?.error ?? '';
  const waiting = record?.trial ? 'waiting for its tasks to start' : 'waiting for its turn';
  const idle = error === '' ? waiting : `its last attempt has failed: ${error}`;
  return escapeNewlines(
    `${volumeTitle(volume)}: ${record?.operation === undefined ? idle : operationText(record, progress)}`,
  );
}

export type Followed = WaitFlags & {
  readonly volumeId: string;
  readonly operationId: string;
  /** False where the tasks cannot start yet, as when another of their volumes is lost. */
  readonly waitsForServices?: boolean;
  /** Where a user has asked a move to put the volume. */
  readonly isPooled?: boolean | undefined;
};

/**
 * Waits until the operation has ended and the services of all its volumes run. Returns those, and the volume as it is then.
 *
 * @throws CommandError if the operation fails; ClientError `timeout` or `interrupted`
 */
export async function followOperation(
  cluster: Cluster,
  terminal: Terminal,
  followed: Followed,
): Promise<{ readonly volume: NamedVolume; readonly services: readonly Service[] }> {
  const { volumeId, operationId, waitsForServices = true, isPooled } = followed;
  const watch = new VolumeWatch(cluster, terminal, followed);
  const [volume] = await watch.volumes([volumeId], (each) => isInOperation(each, operationId));
  if (volume === undefined) throw new CommandError('the volume was removed meanwhile');
  const outcome = volume.record?.outcome;
  if (outcome?.operationId !== operationId) {
    throw new CommandError(
      `another operation on volume ${volume.name} has followed this one; see "skein volume inspect ${volume.name}"`,
    );
  }
  requireSuccess(volume.name, outcome);
  await watch.otherParts(volume, operationId);
  if (isPooled !== undefined) await watch.requirePlace(volume, isPooled);
  if (!waitsForServices) return { volume, services: [] };
  const services = await watch.services([volume, ...(await watch.members(operationId))]);
  await watch.requireSameData(volume);
  return { volume, services };
}
