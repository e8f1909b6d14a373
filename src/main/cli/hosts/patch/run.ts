/** Carries out the plan of `cluster patch`, one server at a time (PAT5 to PAT9). */
import assert from 'node:assert/strict';
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { ClientError } from '../../../../shared/client/errors.ts';
import { movedDataOn, operationText } from '../../../../shared/model/data/volume-moves.ts';
import { volumeTitle } from '../../../../shared/model/data/volume-titles.ts';
import { hasFailed, isDrained } from '../../../../shared/model/states.ts';
import { RpcError } from '../../../../shared/rpc/errors.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { asCommandError, CommandError, ExitCode } from '../../command-error.ts';
import { exactSpanText } from '../../present/age.ts';
import { whyQuorumNeeds } from '../../restart-quorum.ts';
import type { Report } from '../survey.ts';
import {
  type Baseline,
  baselineOf,
  drainObstacle,
  whyNodeWorse,
  whyServicesWorse,
  whyWorse,
} from './baseline.ts';
import type { Control } from './control.ts';
import { Downtime, secondsText } from './downtime.ts';
import { INSTALLED, type PatchHost } from './host.ts';
import { isOut, type Plan, standbysOf, type Step } from './plan.ts';
import type { Progress } from './progress.ts';
import type { State } from './state.ts';

const POLL_MS = 1000;
/** How often a wait says what it waits for. */
const REPORT_MS = 30_000;
/** How long a drain waits for a new standby, and for replacements in a stack that has a task waiting for the server. */
const PATIENCE_MS = 30_000;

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
};

type Why = string | undefined;

const isTransient = (error: unknown): error is Error =>
  error instanceof RpcError || error instanceof ClientError;

function whyBusy(volume: NamedVolume): Why {
  const { record } = volume;
  if (record?.operation !== undefined) return `${volumeTitle(volume)}: ${operationText(record)}`;
  return record?.trial && `${volumeTitle(volume)}: waiting for its tasks to start`;
}

/** Whether the volume has left this node, and the leader has yet to replace the standby that has become its home. */
function awaitsStandby({ record, settings, nodeIds }: NamedVolume, { id }: Node): boolean {
  if (record === undefined || movedDataOn(record, id) === undefined) return false;
  const others = record.standbys.filter(({ place }) => !nodeIds.includes(place?.nodeId ?? ''));
  return others.length < (settings?.copies?.count ?? 0) && record.copyFailure === undefined;
}

/** The work on one server. */
class ServerPatch {
  readonly #control: Control;
  readonly #options: RunOptions;
  readonly #downtime: Downtime;
  readonly #step: Step;
  readonly #host: Host;
  readonly #name: string;
  #baseline: Baseline | undefined;
  /** Set while the command has drained the node, or is about to. */
  #restore: Progress['restore'];
  /** The cluster's reports may be from before the reboot, so they do not end an outage. */
  #isRebooting = false;

  constructor(control: Control, options: RunOptions, downtime: Downtime, step: Step) {
    this.#control = control;
    this.#options = options;
    this.#downtime = downtime;
    this.#step = step;
    this.#host = options.hostOf(step.node);
    this.#name = nodeName(step.node);
    this.#baseline = step.progress?.baseline;
    this.#restore = isOut(step) ? step.progress?.restore : undefined;
  }

  /** What the user needs to know after a failure. */
  get aftermath(): readonly string[] {
    const { waiting } = this.#step;
    if (this.#restore === undefined) return [];
    const failover = `If it is lost, its volumes do not fail over by themselves: ${skeinCommand('volume', 'failover')} VOLUME`;
    return [`${this.#name} stays drained.`, ...(waiting.length > 0 ? [failover] : [])];
  }

  /**
   * Ends when the cluster is as good as before, and returns that baseline. The server keeps its note.
   * @param previous what must still serve when this server is taken out
   */
  async run(previous: Baseline): Promise<Baseline> {
    const { node, reboots, packages } = this.#step;
    const { clock } = this.#control;
    if (reboots && packages.length > 0) {
      this.#report('downloading');
      await this.#host.download();
    }
    const state = await this.#untilSpared(this.#baseline === undefined ? previous : undefined);
    const baseline = (this.#baseline ??= baselineOf(state));
    const startMs = clock.nowMs();
    if (reboots) {
      await this.#takeOut(baseline, state);
      if (packages.length > 0) await this.#install();
      await this.#reboot();
    }
    await this.#untilStable(`${this.#name} does not serve`, (now) =>
      whyNodeWorse(baseline.ports, now, node),
    );
    await this.#endDrain(baseline);
    await this.#untilStable(`the cluster has not recovered from patching ${this.#name}`, (now) =>
      whyWorse(baseline, now, this.#options.skipped),
    );
    this.#report(`serves again${reboots ? ` after ${secondsText(clock.nowMs() - startMs)}` : ''}`);
    return baseline;
  }

  #report(line: string): void {
    this.#options.report(this.#step.node, line);
  }

  async #read(): Promise<State> {
    const state = await this.#control.read();
    if (this.#baseline !== undefined && !this.#isRebooting)
      this.#downtime.observe(this.#baseline, state, this.#control.clock.nowMs());
    return state;
  }

  /**
   * Repeats the check until it names no obstacle. Calls and logins fail for a while when a server reboots.
   * @param failure what a timeout means, as a clause
   */
  async #poll(failure: string, check: () => Promise<Why>): Promise<void> {
    const { clock } = this.#control;
    const { timeoutMs } = this.#options;
    const startMs = clock.nowMs();
    for (let reportedMs = startMs; ; await clock.sleep(POLL_MS)) {
      const why = await check().catch((error: unknown) => {
        if (!isTransient(error)) throw error;
        return error.message.replaceAll('\n', ' ');
      });
      if (why === undefined) return;
      const nowMs = clock.nowMs();
      if (nowMs - startMs > timeoutMs)
        throw new CommandError(
          `${failure} after ${exactSpanText(timeoutMs)}: ${why}`,
          ExitCode.TIMEOUT,
        );
      if (nowMs - reportedMs < REPORT_MS) continue;
      reportedMs = nowMs;
      this.#report(`waiting: ${why}`);
    }
  }

  #until(failure: string, check: (state: State) => Why | Promise<Why>): Promise<void> {
    return this.#poll(failure, async () => check(await this.#read()));
  }

  /** Needs two good states in a row, because the leader takes a moment to act on a change. */
  #untilStable(failure: string, check: (state: State) => Why): Promise<void> {
    return this.#until(failure, async (state) => {
      const why = check(state);
      if (why !== undefined) return why;
      await this.#control.clock.sleep(POLL_MS);
      return check(await this.#read());
    });
  }

  /** A wait for the host does not depend on the cluster, which is read only to measure outages. */
  async #observe(): Promise<void> {
    try {
      await this.#read();
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
  }

  /** Waits until the quorum can spare the server, and no data is on its way to it or from it. */
  async #untilSpared(previous?: Baseline): Promise<State> {
    const { node, reboots } = this.#step;
    const isHere = ({ nodeIds, record }: NamedVolume): boolean =>
      [...nodeIds, record?.operation?.target?.nodeId, record?.trial?.from?.nodeId].includes(
        node.id,
      );
    let spared: State | undefined;
    await this.#until(`the cluster cannot spare ${this.#name}`, (state) => {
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

  /** If that fails, the server takes tasks again. */
  async #takeOut(baseline: Baseline, state: State): Promise<void> {
    const { node, drains, moves } = this.#step;
    const now = state.nodes.find(({ id }) => id === node.id) ?? node;
    // A user may have drained or paused it since the plan.
    if (!isDrained(now)) this.#restore = undefined;
    await this.#host.saveProgress({ restore: this.#restore, baseline });
    if (!drains) return;
    try {
      for (const { volumes, target } of moves)
        for (const volume of volumes) await this.#move(volume, target);
      if (moves.length > 0)
        await this.#until('the services have not recovered from the move', (each) =>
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
    } catch (error) {
      if (this.#restore !== undefined && error instanceof CommandError) {
        await this.#endDrain(baseline);
        this.#report('takes tasks again, without a reboot');
      }
      throw error;
    }
  }

  async #move({ id, name }: NamedVolume, target: Node): Promise<void> {
    const refusal = (cause: string): CommandError =>
      new CommandError(
        `cannot move volume ${name} to ${nodeName(target)}: ${cause}. To let it wait for its server, add --leave-volumes`,
      );
    let hasBegun = false;
    await this.#until(`volume ${name} has not moved`, async ({ volumes }) => {
      const volume = volumes.find((each) => each.id === id);
      if (volume?.record === undefined) return undefined;
      const busy = whyBusy(volume);
      // It may have moved with another volume of its group.
      if (busy !== undefined || !volume.nodeIds.includes(this.#step.node.id)) return busy;
      const { record } = volume;
      if (hasBegun) throw refusal(record.outcome?.error || 'it has moved back');
      if (record.standbys.length > 0 && !standbysOf(record).includes(target.id))
        throw refusal('that node is no longer its standby');
      await this.#control.beginMove(id, target.id);
      hasBegun = true;
      this.#report(`moving ${volumeTitle(volume)} to ${nodeName(target)}`);
      return 'its move has just begun';
    });
  }

  /** The source of a move is the cheapest standby, but the leader chooses no drained node (PAT10). */
  async #untilStandbysAreChosen(): Promise<void> {
    const { clock } = this.#control;
    const endMs = clock.nowMs() + PATIENCE_MS;
    await this.#until('the cluster does not answer', ({ volumes }) =>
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
      await this.#poll(failure, () => this.#control.beginDrain(node.id).then(() => undefined));
    const failedBefore = new Set(before.tasks.filter(hasFailed).map(({ id }) => id));
    const startMs = clock.nowMs();
    await this.#untilStable(failure, (state) => {
      const refusal = (cause: string) => new CommandError(`cannot drain ${this.#name}: ${cause}`);
      if (!state.nodes.some((each) => each.id === node.id && isDrained(each))) {
        this.#restore = undefined;
        throw refusal('its availability was changed meanwhile');
      }
      // An earlier run's installation may have broken the node, which then reports nothing more.
      if (whyNodeWorse([], state, node) !== undefined && isOut(this.#step)) return undefined;
      const isPatient = clock.nowMs() - startMs < PATIENCE_MS;
      const obstacle = drainObstacle({ node, baseline, failedBefore, isPatient }, state);
      if (obstacle?.isFinal === true) throw refusal(obstacle.why);
      return obstacle?.why;
    });
  }

  async #install(): Promise<void> {
    this.#report('installing');
    await this.#host.beginInstall();
    await this.#poll(`the installation on ${this.#name} has not ended`, async () => {
      const [job] = await Promise.all([this.#host.jobResult(), this.#observe()]);
      if (job === undefined) return 'apt is still running';
      if (job.result === INSTALLED) return undefined;
      const heading = `cannot install the packages on ${this.#name}`;
      throw new CommandError(
        job.log.length === 0
          ? `${heading}: the installation was interrupted`
          : [`${heading}. End of apt's output:`, ...job.log.map((line) => `  ${line}`)],
      );
    });
  }

  async #reboot(): Promise<void> {
    const { node } = this.#step;
    const state = await this.#untilSpared();
    this.#report('rebooting');
    await this.#host.beginReboot();
    if (this.#baseline !== undefined)
      this.#downtime.observe(this.#baseline, state, this.#control.clock.nowMs(), node.id);
    this.#isRebooting = !this.#step.drains;
    await this.#poll(`${this.#name} has not returned`, async () => {
      const [why] = await Promise.all([this.#host.whyNotBooted(), this.#observe()]);
      if (why === undefined) await this.#host.renewClaim();
      return why;
    });
    this.#isRebooting = false;
  }

  /** Ends only a drain that the command has begun, and only if no later run has taken the server over. */
  async #endDrain(baseline: Baseline): Promise<void> {
    const restore = this.#restore;
    const { id } = this.#step.node;
    if (restore !== undefined) {
      await this.#host.requireClaim();
      await this.#until(`${this.#name} is still drained`, async ({ nodes }) => {
        if (nodes.some((each) => each.id === id && isDrained(each)))
          await this.#control.endDrain(id, restore);
        return undefined;
      });
      this.#restore = undefined;
    }
    await this.#host.saveProgress({ restore: undefined, baseline });
  }
}

/** Returns a line for each service that was down. @throws CommandError at the first failure, with how to continue */
export async function runPatch(
  control: Control,
  { steps }: Plan,
  state: State,
  options: RunOptions,
): Promise<readonly string[]> {
  const downtime = new Downtime();
  let baseline = baselineOf(state);
  for (const step of steps) {
    const server = new ServerPatch(control, options, downtime, step);
    try {
      for (const host of options.claimed) await host.requireClaim();
      baseline = await server.run(baseline);
      if (step === steps.at(-1)) await control.rebalance();
      await options.hostOf(step.node).clearProgress();
    } catch (error) {
      const known =
        error instanceof RpcError ? new CommandError(error.message) : asCommandError(error);
      if (known === undefined) throw error;
      const lines = [
        ...known.lines,
        ...server.aftermath,
        ...downtime.lines(control.clock.nowMs()),
        'The run has stopped. Correct the cause, and run "skein cluster patch" again to continue (docs/operate/patch.md)',
      ];
      throw new CommandError(lines, known.exitCode);
    }
  }
  return downtime.lines(control.clock.nowMs());
}
