/** Carries out the plan of `cluster upgrade`, one node at a time. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { factOf, FACTS } from '../../../shared/model/nodes/facts.ts';
import { isTooOld, nodeVersion, OLDEST_VERSION } from '../../../shared/model/nodes/node-version.ts';
import { isReady } from '../../../shared/model/states.ts';
import { unlockKeyText } from '../../../shared/model/unlock-key.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { inspectHost } from '../setup/facts.ts';
import { type Build, isOlder } from './build.ts';
import { claimAll, type JobResult } from './claim.ts';
import {
  type Health,
  inRestartOrder,
  type Port,
  portsOf,
  readHealth,
  whyNotServing,
} from './readiness.ts';
import { whyQuorumNeeds } from '../restart-quorum.ts';
import { WORK_DIR } from './switch-script.ts';
import type { Binary } from './upgrade-host.ts';
import { isCurrent, type Step, type UpgradePlan } from './upgrade-plan.ts';

const POLL_MS = 1000;

export type UpgradeOptions = {
  /** For each wait. */
  readonly timeoutMs: number;
  readonly allowsDowngrade: boolean;
  readonly report: (node: Node, line: string) => void;
};

type Staged = Step & { readonly next: Binary };
type Why = string | undefined;

const needsRestart = ({ installed, next }: Staged): boolean =>
  !installed.isRunning || installed.sha256 !== next.sha256;

/** By the result of the switch. */
const AFTERMATH: Readonly<Record<string, string>> = {
  untouched: 'The node was not restarted',
  restored: 'The previous binary is back',
  kept:
    'The previous binary was not put back, because it cannot read what the new one has stored. ' +
    'Correct the cause, or restore the backup (docs/operate/upgrade.md)',
};

export class Upgrade {
  readonly #cluster: Cluster;
  readonly #plan: UpgradePlan;
  readonly #options: UpgradeOptions;
  /** The nodes that must serve before another is restarted, with their ports. */
  readonly #serving = new Map<Node, readonly Port[]>();
  #health: Health;

  constructor(cluster: Cluster, plan: UpgradePlan, options: UpgradeOptions) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#options = options;
    this.#health = plan.health;
  }

  /** Returns the new version of each node that was restarted. */
  async run(): Promise<ReadonlyMap<Node, string>> {
    const { hosts, steps } = this.#plan;
    await claimAll(hosts);
    const staged: Staged[] = [];
    // Another run may have continued while this one waited for its confirmation.
    for (const step of steps)
      staged.push(await this.#stage({ ...step, installed: await step.host.inspect() }));
    for (const step of staged) {
      if (!needsRestart(step) || (step.installed.isRunning && isReady(step.node)))
        this.#serving.set(step.node, portsOf(this.#health, step.node));
    }
    await this.#requireServing();
    // An earlier run may have ended between a restart and its last step.
    for (const { host, installed, upload, next } of staged.filter((step) => !needsRestart(step))) {
      await this.#require(() => host.whyNotHandedOver());
      if (installed.packageSha256 !== upload.sha256) await host.finish(upload, next);
    }

    const upgraded = new Map<Node, string>();
    for (;;) {
      const pending = staged.filter((step) => needsRestart(step) && !upgraded.has(step.node));
      const [step] = inRestartOrder(pending, this.#health.managers);
      if (step === undefined) return upgraded;
      await this.#requireServing(step.node);
      await this.#upgrade(step);
      upgraded.set(step.node, step.next.build.version);
      await this.#requireServing();
    }
  }

  async #stage(step: Step): Promise<Staged> {
    const { node, host, installed, upload } = step;
    if (isCurrent(step)) return { ...step, next: installed };
    this.#options.report(node, `uploading ${Math.ceil(upload.bytes / 2 ** 20)} MiB`);
    const next = await host.stage(upload);
    const refusal = (cause: string): CommandError =>
      new CommandError(
        `cannot install ${next.build.version} on ${nodeName(node)}, which has ${installed.build.version}: ${cause}. No node was restarted`,
      );
    if (next.build.generation < installed.build.generation)
      throw refusal(
        "it cannot read the node's state; to downgrade, restore a backup (docs/operate/upgrade.md)",
      );
    if (isTooOld(next.build.number))
      throw refusal(
        `a version before ${OLDEST_VERSION} cannot work beside this one; to downgrade, restore a backup (docs/operate/upgrade.md)`,
      );
    if (isOlder(next.build, installed.build) && !this.#options.allowsDowngrade)
      throw refusal('it is older; use a newer package, or --allow-downgrade');
    return { ...step, next };
  }

  /** Returns the last obstacle if the time runs out. Calls fail for a while when a manager restarts. */
  async #wait(obstacleIn: (health: Health) => Why | Promise<Why>): Promise<Why> {
    const { clock } = this.#cluster;
    const deadlineMs = clock.nowMs() + this.#options.timeoutMs;
    for (;;) {
      let why: Why;
      try {
        this.#health = await readHealth(this.#cluster);
        why = await obstacleIn(this.#health);
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        why = error.message;
      }
      if (why === undefined || clock.nowMs() > deadlineMs) return why;
      await clock.sleep(POLL_MS);
    }
  }

  /** @param next the node that is about to restart */
  #requireServing(next?: Node): Promise<void> {
    return this.#require(
      (health) =>
        [...this.#serving]
          .map(([node, ports]) => whyNotServing(health, node, ports))
          .find(Boolean) ??
        (next && whyQuorumNeeds(health.managers, next)),
    );
  }

  async #require(obstacleIn: (health: Health) => Why | Promise<Why>): Promise<void> {
    const why = await this.#wait(obstacleIn);
    if (why === undefined) return;
    throw new CommandError(
      [
        ...`cannot continue the upgrade: ${why}`.split('\n'),
        'Correct that or add --skip NODE, and run the command again',
      ],
      ExitCode.TIMEOUT,
    );
  }

  #untilBack({ node, host }: Step, build: Build, ports: readonly Port[]): Promise<Why> {
    return this.#wait(async (health) => {
      const why = whyNotServing(health, node, ports);
      if (why !== undefined) return why;
      const current = health.nodes.find(({ id }) => id === node.id) ?? node;
      const version = nodeVersion(current);
      if (version !== build.version) return `the node reports the version "${version}"`;
      const fault = factOf(current, FACTS.trafficFault);
      if (fault !== undefined && factOf(node, FACTS.trafficFault) === undefined) return fault;
      // The leader keeps the report of the previous process until the new one sends its own.
      const { listeningPorts } = await inspectHost(host.address);
      const closed = ports.find(
        (each) => each.kind !== 'udp' && health.isUsed(each) && !listeningPorts.includes(each.port),
      );
      if (closed !== undefined) return `the host does not listen on port ${closed.port}`;
      return host.whyNotHandedOver();
    });
  }

  async #unlockKeyFor({ id }: Node): Promise<string> {
    if (this.#health.managers.members.every(({ nodeId }) => nodeId !== id)) return '';
    const { unlockKey } = await this.#cluster.authority.GetUnlockKey({});
    return unlockKey.length === 0 ? '' : unlockKeyText(unlockKey);
  }

  async #upgrade(step: Staged): Promise<void> {
    const { node, host, installed, next } = step;
    const { report, timeoutMs } = this.#options;
    const ports = portsOf(this.#health, node);
    const key = await this.#unlockKeyFor(node);
    const { unit, path } = installed;
    const job = {
      unit,
      path,
      timeoutMs,
      isSameGeneration: next.build.generation === installed.build.generation,
    };
    report(node, `restarting with ${next.build.version}`);
    const switched = await host.switchBinary({ ...job, isUndo: false }, key);
    await host.requireClaim();
    if (switched.result !== 'upgraded')
      throw await this.#failure(step, ports, 'the new binary did not start', switched);
    const why = await this.#untilBack(step, next.build, ports);
    if (why !== undefined) {
      report(node, 'not serving in time; going back');
      throw await this.#failure(
        step,
        ports,
        why,
        await host.switchBinary({ ...job, isUndo: true }, key),
      );
    }
    await host.finish(step.upload, next);
    this.#serving.set(node, ports);
    report(node, 'ready');
  }

  async #failure(
    step: Step,
    ports: readonly Port[],
    cause: string,
    { result, log }: JobResult,
  ): Promise<CommandError> {
    const { node, installed } = step;
    let aftermath =
      AFTERMATH[result] ??
      `The node could not be started with its previous binary, ${WORK_DIR}/previous; see "journalctl -u ${installed.unit}" on its host`;
    if (result === 'restored') {
      const why = await this.#untilBack(step, installed.build, ports);
      aftermath += why === undefined ? ', and the node serves again' : `, but ${why}`;
    }
    return new CommandError([
      `cannot upgrade ${nodeName(node)}: ${cause}. End of its log:`,
      ...log.map((line) => `  ${line}`),
      `${aftermath}. The upgrade has stopped; run the command again to continue`,
    ]);
  }
}

/** @param versions the new one of each node that was restarted */
export function resultText(
  versions: readonly string[],
  { allowsDowngrade }: { readonly allowsDowngrade: boolean },
): string {
  if (versions.length === 0) return 'No node needed a restart.';
  const count = versions.length === 1 ? '1 node' : `${versions.length} nodes`;
  const verb = allowsDowngrade ? 'Switched' : 'Upgraded';
  return `${verb} ${count} to ${[...new Set(versions)].join(', ')}.`;
}
