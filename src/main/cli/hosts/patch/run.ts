/** Carries out the plan of `cluster patch`, one server at a time (PAT5 to PAT13). */
import assert from 'node:assert/strict';
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  movedDataOn,
  operationText,
  standbysOf,
} from '../../../../shared/model/data/volume-moves.ts';
import { volumeTitle } from '../../../../shared/model/data/volume-titles.ts';
import { hasFailed, isDrained, isReady } from '../../../../shared/model/states.ts';
import { RpcError } from '../../../../shared/rpc/errors.ts';
import type { Node, Task } from '../../../../shared/wire/gen/objects.ts';
import { VolumeOperationKind } from '../../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { asCommandError, CommandError, ExitCode } from '../../command-error.ts';
import { whyQuorumNeeds } from '../../restart-quorum.ts';
import type { Report } from '../survey.ts';
import { Replacements } from '../../rollout/replacements.ts';
import {
  type Baseline,
  baselineOf,
  drainObstacle,
  missedServices,
  whyMissed,
  whyNodeWorse,
  whyServicesWorse,
  whyWorse,
} from './baseline.ts';
import type { Control, Mark } from './control.ts';
import { Downtime, secondsText } from './downtime.ts';
import { EndedTasks } from './ended-tasks.ts';
import { INSTALLED, type PatchHost, REFUSED } from './host.ts';
import { isOut, type Plan, type Step } from './plan.ts';
import type { Progress } from './progress.ts';
import type { State } from './state.ts';
import { isTransient, Waits, type Why } from './waits.ts';

/**
 * How long a drain waits for a new standby, and for replacements in a stack that has a task waiting for the server.
 * It is also the limit of each wait after a failure.
 */
const PATIENCE_MS = 30_000;
/** How long a run that stops tries to tell the managers. If it cannot, they notice its silence. */
const STOP_MS = 3000;

/** Halts the run where it is, because a server cannot be given back while it installs or reboots. Returns the message. */
export type Interrupt = () => Promise<string>;

export type Host = Omit<PatchHost, 'address' | 'requireSupport' | 'refreshLists' | 'inspect'>;

export type RunOptions = {
  /** For each wait. */
  readonly timeoutMs: number;
  readonly hostOf: (node: Node) => Host;
  /** All that the run has claimed. */
  readonly claimed: readonly Pick<Host, 'requireClaim'>[];
  /** The IDs of the nodes of `--skip`. */
  readonly skipped: readonly string[];
  readonly report: Report;
  /** Is called as the work on each server begins. */
  readonly onServer: (interrupt: Interrupt) => void;
};

/** What a run has done to the services, for its result. */
type Effects = { readonly downtime: Downtime; readonly ended: EndedTasks };

/** Undefined for a bug. */
const knownError = (error: unknown): CommandError | undefined =>
  error instanceof RpcError ? new CommandError(error.message) : asCommandError(error);

function unlessUnreachable(error: unknown): undefined {
  if (!isTransient(error)) throw error;
  return undefined;
}

function whyBusy(volume: NamedVolume): Why {
  const { record, progress } = volume;
  if (record?.operation !== undefined)
    return `${volumeTitle(volume)}: ${operationText(record, progress)}`;
  return record?.trial && `${volumeTitle(volume)}: waiting for its tasks to start`;
}

/** Whether the volume has left this node, and the leader has yet to replace the standby that has become its home. */
function awaitsStandby({ record, settings, nodeIds }: NamedVolume, { id }: Node): boolean {
  if (record === undefined || movedDataOn(record, id) === undefined) return false;
  const others = record.standbys.filter(({ place }) => !nodeIds.includes(place?.nodeId ?? ''));
  return others.length < (settings?.copies?.count ?? 0) && record.copyFailure === undefined;
}

/** The work on one server. */
class ServerPatch implements Disposable {
  readonly #control: Control;
  readonly #options: RunOptions;
  readonly #effects: Effects;
  readonly #waits: Waits;
  readonly #step: Step;
  readonly #host: Host;
  readonly #name: string;
  #baseline: Baseline | undefined;
  /** Set while the command has drained the node, or is about to. */
  #restore: Progress['restore'];
  /** The cluster's reports may be from before the reboot, so they do not end an outage. */
  #isRebooting = false;
  /** A test container has failed. */
  #isBroken = false;
  /** The ID of the volume whose move the command has asked for, until that has ended. */
  #moving: string | undefined;
  /** The server's tasks before it was taken out. */
  #tasksBefore: readonly Task[] | undefined;
  #mark: Mark | undefined;
  #isInterrupted = false;

  constructor(control: Control, options: RunOptions, effects: Effects, step: Step) {
    this.#control = control;
    this.#options = options;
    this.#effects = effects;
    this.#waits = new Waits({
      clock: control.clock,
      timeoutMs: options.timeoutMs,
      read: () => this.#read(),
      report: (line) => this.#report(line),
    });
    this.#step = step;
    this.#host = options.hostOf(step.node);
    this.#name = nodeName(step.node);
    this.#baseline = step.progress?.baseline;
    this.#restore = isOut(step) ? step.progress?.restore : undefined;
  }

  /**
   * Ends when the cluster is as good as before, and returns that baseline. The server keeps its note.
   * @param previous what must still serve when this server is taken out
   */
  async run(previous: Baseline): Promise<Baseline> {
    const { node, reboots, packages, progress } = this.#step;
    const { clock } = this.#control;
    if (reboots && packages.length > 0) {
      this.#report('downloading');
      await this.#host.download();
    }
    // If an earlier run has broken the server, newer packages may be the repair.
    if (progress === undefined) await this.#requireContainers('before its patch');
    const state = await this.#untilSpared(this.#baseline === undefined ? previous : undefined);
    const baseline = (this.#baseline ??= baselineOf(state));
    const startMs = clock.nowMs();
    // A user may have drained or paused it since the plan.
    if (!state.nodes.some((each) => each.id === node.id && isDrained(each)))
      this.#restore = undefined;
    await this.#host.saveProgress({ restore: this.#restore, baseline });
    await this.#waits.poll('the cluster does not answer', async () => {
      this.#mark = await this.#control.mark(node.id);
    });
    if (reboots) {
      await this.#takeOut(baseline, state);
      if (packages.length > 0) await this.#install();
      await this.#reboot();
    }
    await this.#waits.untilStable(`${this.#name} does not serve`, (now) =>
      whyNodeWorse(baseline.ports, now, node),
    );
    await this.#requireContainers('after its patch');
    await this.#host.requireClaim();
    await this.#endDrain(this.#waits);
    await this.#host.saveProgress({ restore: undefined, baseline });
    await this.#waits.untilStable(
      `the cluster has not recovered from patching ${this.#name}`,
      (now) => whyWorse(baseline, now, this.#options.skipped),
    );
    this.#report(`serves again${reboots ? ` after ${secondsText(clock.nowMs() - startMs)}` : ''}`);
    return baseline;
  }

  /** Removes the node's mark, and then the note that a later run would need in order to remove it. */
  async finish(): Promise<void> {
    this.#mark?.[Symbol.dispose]();
    await this.#waits.poll('the cluster does not answer', () =>
      this.#control.unmark(this.#step.node.id),
    );
    await this.#host.clearProgress();
  }

  async markStopped(): Promise<void> {
    await this.#waits.within(STOP_MS).succeeds(async () => void (await this.#mark?.stop(STOP_MS)));
  }

  readonly interrupt: Interrupt = async () => {
    this.#isInterrupted = true;
    await this.markStopped();
    const next =
      this.#restore === undefined
        ? 'Run the command again to continue'
        : `${this.#name} stays drained, and the services that wait for it stay down until you run the command again`;
    return `The patch of ${this.#name} was interrupted. ${next}.`;
  };

  [Symbol.dispose](): void {
    this.#mark?.[Symbol.dispose]();
  }

  #ownTasks({ tasks }: State): readonly Task[] {
    return tasks.filter(({ nodeId }) => nodeId === this.#step.node.id);
  }

  #report(line: string): void {
    this.#options.report(this.#step.node, line);
  }

  async #read(): Promise<State> {
    const state = await this.#control.read();
    // A read comes before each drain, installation and reboot.
    if (this.#isInterrupted) await Promise.withResolvers().promise;
    if (this.#baseline !== undefined && !this.#isRebooting)
      this.#effects.downtime.observe(this.#baseline, state, this.#control.clock.nowMs());
    if (this.#tasksBefore !== undefined)
      this.#effects.ended.observe(this.#tasksBefore, this.#ownTasks(state));
    return state;
  }

  /** A wait for the host does not depend on the cluster, which is read only to measure outages. */
  async #observe(): Promise<void> {
    await this.#read().catch(unlessUnreachable);
  }

  /** Waits until the quorum can spare the server, and no data is on its way to it or from it. */
  async #untilSpared(previous?: Baseline): Promise<State> {
    const { node, reboots } = this.#step;
    const isHere = ({ nodeIds, record }: NamedVolume): boolean =>
      [...nodeIds, record?.operation?.target?.nodeId, record?.trial?.from?.nodeId].includes(
        node.id,
      );
    let spared: State | undefined;
    await this.#waits.until(`the cluster cannot spare ${this.#name}`, (state) => {
      spared = state;
      if (!reboots) return undefined;
      return (
        whyQuorumNeeds(state.managers, node) ??
        (previous && whyWorse(previous, state, this.#options.skipped)) ??
        state.volumes.filter(isHere).map(whyBusy).find(Boolean)
      );
    });
    return spared ?? assert.fail('no state was read');
  }

  async #takeOut(baseline: Baseline, state: State): Promise<void> {
    const { node, drains, moves } = this.#step;
    const now = state.nodes.find(({ id }) => id === node.id) ?? node;
    this.#tasksBefore = this.#ownTasks(state);
    if (!drains) return;
    for (const { volumes, target } of moves)
      for (const volume of volumes) await this.#move(volume, target);
    if (moves.length > 0)
      await this.#waits.until('the services have not recovered from the move', (each) =>
        whyServicesWorse(baseline, each),
      );
    if (!isDrained(now)) await this.#untilStandbysAreChosen();
    this.#report('draining');
    await this.#control.withdraw(node.id);
    if (!isDrained(now)) {
      await this.#host.saveProgress({ restore: now.spec.availability, baseline });
      this.#restore = now.spec.availability;
    }
    await this.#drain(baseline, state);
  }

  async #move({ id, name }: NamedVolume, target: Node): Promise<void> {
    const refusal = (cause: string): CommandError =>
      new CommandError(
        `cannot move volume ${name} to ${nodeName(target)}: ${cause}. To let it wait for its server, add --leave-volumes`,
      );
    let hasBegun = false;
    await this.#waits.until(`volume ${name} has not moved`, async ({ volumes }) => {
      const volume = volumes.find((each) => each.id === id);
      if (volume?.record === undefined) return undefined;
      const busy = whyBusy(volume);
      // It may have moved with another volume of its group.
      if (busy !== undefined || !volume.nodeIds.includes(this.#step.node.id)) return busy;
      const { record } = volume;
      if (hasBegun) throw refusal(record.outcome?.error || 'it has moved back');
      if (record.standbys.length > 0 && !standbysOf(record).includes(target.id))
        throw refusal('that node is no longer its standby');
      this.#moving = id;
      await this.#control.beginMove(id, target.id);
      hasBegun = true;
      this.#report(`moving ${volumeTitle(volume)} to ${nodeName(target)}`);
      return 'its move has just begun';
    });
    this.#moving = undefined;
  }

  /** The source of a move is the cheapest standby, but the leader chooses no drained node (PAT10). */
  async #untilStandbysAreChosen(): Promise<void> {
    const { clock } = this.#control;
    const endMs = clock.nowMs() + PATIENCE_MS;
    await this.#waits.until('the cluster does not answer', ({ volumes }) =>
      clock.nowMs() < endMs && volumes.some((volume) => awaitsStandby(volume, this.#step.node))
        ? 'the leader is choosing a standby'
        : undefined,
    );
  }

  async #drain(baseline: Baseline, before: State): Promise<void> {
    const { node } = this.#step;
    const { clock } = this.#control;
    const failure = `${this.#name} is not drained`;
    if (this.#restore !== undefined)
      await this.#waits.poll(failure, () => this.#control.beginDrain(node.id));
    const failedBefore = new Set(before.tasks.filter(hasFailed).map(({ id }) => id));
    const replacements = new Replacements(before.tasks.filter(({ nodeId }) => nodeId === node.id));
    const startMs = clock.nowMs();
    await this.#waits.untilStable(failure, (state) => {
      const refusal = (cause: string) => new CommandError(`cannot drain ${this.#name}: ${cause}`);
      if (!state.nodes.some((each) => each.id === node.id && isDrained(each))) {
        this.#restore = undefined;
        throw refusal('its availability was changed meanwhile');
      }
      // An earlier run's installation may have broken the node, which then reports nothing more.
      if (whyNodeWorse([], state, node) !== undefined && this.#step.progress) return undefined;
      const isPatient = clock.nowMs() - startMs < PATIENCE_MS;
      const kept = replacements.kept(state.tasks);
      const obstacle = drainObstacle({ node, baseline, failedBefore, kept, isPatient }, state);
      if (obstacle?.isFinal === true) throw refusal(obstacle.why);
      return obstacle?.why;
    });
  }

  async #install(): Promise<void> {
    this.#report('installing');
    await this.#host.beginInstall();
    await this.#waits.poll(`the installation on ${this.#name} has not ended`, async () => {
      const [job] = await Promise.all([this.#host.jobResult(), this.#observe()]);
      if (job === undefined) return 'apt is still running';
      if (job.result === INSTALLED) return undefined;
      const heading = `cannot install the packages on ${this.#name}`;
      throw new CommandError(
        job.log.length === 0
          ? `${heading}: the installation was interrupted`
          : [`${heading}. From apt's output:`, ...job.log.map((line) => `  ${line}`)],
      );
    });
  }

  async #reboot(): Promise<void> {
    const state = await this.#untilSpared();
    this.#report('rebooting');
    let last = await this.#beginReboot(state);
    await this.#waits.poll(`${this.#name} has not returned`, async () => {
      const [why] = await Promise.all([this.#host.whyNotBooted(), this.#observe()]);
      if (why === undefined) return this.#host.renewClaim();
      if ((await this.#host.jobResult())?.result !== REFUSED) return why;
      // The client repeats it, so that no reboot is pending when a run has stopped.
      this.#effects.downtime.retract(last.atMs);
      this.#isRebooting = false;
      last = { ...last, tasks: [] };
      const now = await this.#read();
      const obstacle = whyQuorumNeeds(now.managers, this.#step.node);
      if (obstacle === undefined) last = await this.#beginReboot(now);
      return obstacle ?? why;
    });
    this.#effects.ended.observeReboot(last.tasks);
    this.#isRebooting = false;
  }

  /** Returns its time, and the tasks that it ends. */
  async #beginReboot(state: State): Promise<{ atMs: number; tasks: readonly Task[] }> {
    await this.#host.beginReboot();
    const atMs = this.#control.clock.nowMs();
    if (this.#baseline !== undefined)
      this.#effects.downtime.observe(this.#baseline, state, atMs, this.#step.node.id);
    this.#isRebooting = !this.#step.drains;
    return { atMs, tasks: this.#ownTasks(state) };
  }

  /** A patched server often gets no task, so only a test shows that its packages still run containers (PAT11). */
  async #requireContainers(when: string): Promise<void> {
    await this.#waits.poll(`${this.#name} does not respond`, async () => {
      const why = await this.#host.whyNoContainer();
      if (why === undefined) return;
      this.#isBroken = true;
      throw new CommandError(`cannot start a test container on ${this.#name} ${when}: ${why}`);
    });
  }

  /** Ends only a drain that the command has begun. */
  async #endDrain(waits: Waits): Promise<void> {
    const restore = this.#restore;
    const { id } = this.#step.node;
    if (restore === undefined) return;
    await waits.until(`${this.#name} is still drained`, async ({ nodes }) => {
      if (nodes.some((each) => each.id === id && isDrained(each)))
        await this.#control.endDrain(id, restore);
      return undefined;
    });
    this.#restore = undefined;
  }

  /**
   * After a failure. Stopping has protected the other servers; a drain or a move that goes on would only prolong an
   * outage (PAT12). The note stays, so the next run begins here. Returns what the user needs to know.
   */
  async giveBack({ exitCode }: CommandError): Promise<readonly string[]> {
    const baseline = this.#baseline;
    if (baseline === undefined || (this.#restore ?? this.#moving) === undefined) return [];
    this.#report('stopping the run');
    const waits = this.#waits.within(PATIENCE_MS);
    const lines: string[] = [];
    let kept: readonly string[] = [`${this.#name} stays drained.`];
    try {
      // The connection may have broken just as an installation or a reboot began, and that has not had its time yet.
      const isIdle = await this.#becomesIdle(
        exitCode === ExitCode.TIMEOUT ? waits.within(0) : this.#waits,
      );
      // A host that does not respond cannot have been claimed either.
      const isTakenOver = await this.#host.isTakenOver().catch(unlessUnreachable);
      if (isTakenOver === true) return [];
      if (await this.#cancelMove(waits)) lines.push('The move was cancelled.');
      if (this.#restore !== undefined) {
        const verdict = await this.#whyKeptDrained(waits, baseline, isIdle);
        if (verdict === undefined) {
          await this.#endDrain(waits);
          lines.push(`${this.#name} is no longer drained, and is still due.`);
        } else kept = verdict;
      }
      if (isTakenOver === false && lines.length > 0) {
        await this.#host.renewClaim();
        await this.#host.saveProgress({ restore: this.#restore, baseline });
        await waits.until('the services have not recovered', (now) => whyMissed(baseline, now));
      }
    } catch (error) {
      const known = knownError(error);
      if (known === undefined) throw error;
      lines.push(...known.lines);
    }
    if (this.#restore === undefined) return lines;
    const activate = skeinCommand('node', 'update', '--availability', 'active', this.#name);
    return [
      ...lines,
      ...kept,
      `After its repair, the next run ends the drain. To do so by hand: ${activate}`,
    ];
  }

  /** Also true if another run has taken over, whose jobs are not waited for. */
  #becomesIdle(waits: Waits): Promise<boolean> {
    return waits.succeeds(async () =>
      (await this.#host.jobResult()) || (await this.#host.isTakenOver()) ? undefined : 'it is busy',
    );
  }

  /**
   * Undefined if the server works, or if it could not be tested and a service has no other. One that can run nothing
   * helps no waiting task. As an active node it would attract new tasks, give up its addresses, and fail its volumes over.
   */
  async #whyKeptDrained(
    waits: Waits,
    baseline: Baseline,
    isIdle: boolean,
  ): Promise<readonly string[] | undefined> {
    const { id } = this.#step.node;
    const isUp = ({ nodes }: State): boolean =>
      nodes.some((each) => each.id === id && isReady(each));
    const isTested =
      isIdle &&
      (await waits.succeeds(async () => {
        this.#isBroken ||= (await this.#host.whyNoContainer()) !== undefined;
        return undefined;
      }));
    // A server that has just booted takes a moment to report.
    if (isTested && !this.#isBroken)
      await waits.succeeds(async () => (isUp(await this.#read()) ? undefined : 'it is not ready'));
    const state = await waits.read('the cluster does not answer');
    const missed = missedServices(baseline, state);
    const kept = (cause: string): string[] => [
      `${this.#name} stays drained, because ${cause}.`,
      ...(missed.length > 0 ? [`These services wait for it: ${missed.join(', ')}`] : []),
    ];
    if (this.#isBroken) return kept('it cannot start a container');
    if (isUp(state))
      return isTested || missed.length > 0 ? undefined : kept('it could not be tested');
    const failovers = state.volumes
      .filter(({ nodeIds, record }) => nodeIds.includes(id) && record?.standbys.length)
      .map(
        ({ name }) =>
          `Volume ${name} does not fail over by itself meanwhile. If the server is lost: ${skeinCommand('volume', 'failover', name)}`,
      );
    return [...kept('its node does not respond'), ...failovers];
  }

  async #cancelMove(waits: Waits): Promise<boolean> {
    const id = this.#moving;
    let isCancelled = false;
    if (id === undefined) return false;
    await waits.until('the move is not cancelled', async ({ volumes }) => {
      const operation = volumes.find((each) => each.id === id)?.record?.operation;
      if (operation?.kind === VolumeOperationKind.MOVE)
        isCancelled = await this.#control.cancelMove(id);
      return undefined;
    });
    return isCancelled;
  }
}

/**
 * Returns a line for each service that was down, and for each job that was ended.
 *
 * @throws CommandError at the first failure, with how to continue
 */
export async function runPatch(
  control: Control,
  { steps }: Plan,
  state: State,
  options: RunOptions,
): Promise<readonly string[]> {
  const effects = { downtime: new Downtime(), ended: new EndedTasks() };
  const result = () => [...effects.downtime.lines(control.clock.nowMs()), ...effects.ended.lines];
  let baseline = baselineOf(state);
  const earlier = steps[0]?.progress?.baseline;
  if (earlier !== undefined) effects.downtime.resume(earlier, state, control.clock.nowMs());
  for (const step of steps) {
    using server = new ServerPatch(control, options, effects, step);
    options.onServer(server.interrupt);
    try {
      for (const host of options.claimed) await host.requireClaim();
      baseline = await server.run(baseline);
      if (step === steps.at(-1)) await control.rebalance();
      await server.finish();
    } catch (error) {
      const known = knownError(error);
      if (known === undefined) throw error;
      const lines = [
        ...known.lines,
        ...(await server.giveBack(known)),
        ...result(),
        'The run has stopped. Correct the cause, and run "skein cluster patch" again to continue (docs/operate/patch.md)',
      ];
      await server.markStopped();
      throw new CommandError(lines, known.exitCode);
    }
  }
  return result();
}
