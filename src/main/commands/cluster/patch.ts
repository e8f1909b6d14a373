/** `skein cluster patch`. */
import assert from 'node:assert/strict';
import { PATCH_TIMEOUT } from '../../../shared/model/nodes/patching.ts';
import { Flags } from '@oclif/core';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';
import { claimAll } from '../../cli/hosts/claim.ts';
import { hostFlag, Locator } from '../../cli/hosts/locate.ts';
import { controlOf } from '../../cli/hosts/patch/control.ts';
import { planText, serversText } from '../../cli/hosts/patch/plan-text.ts';
import { hasSameEffects } from '../../cli/hosts/patch/plan.ts';
import { findHosts, makePlan } from '../../cli/hosts/patch/prepare.ts';
import { type Interrupt, runPatch } from '../../cli/hosts/patch/run.ts';
import { skipFlag } from '../../cli/hosts/survey.ts';
import { requireRole } from '../../cli/require-role.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import { singleLine } from '../../cli/terminal/terminal-text.ts';

export class ClusterPatchCommand extends ClientCommand {
  static override summary = "Upgrade the servers' packages and reboot them, one at a time";
  static override description =
    'Works over SSH, on Debian and Ubuntu. A server is due if apt would upgrade a package, or if ' +
    'packages have changed since its boot. After a plan, each one is drained, upgraded and rebooted, ' +
    'and the next waits until the cluster is as good as before. Data moves at most once, to its ' +
    'standby; other data waits for its server. The first failure stops the run, and a server that works takes tasks again. Run the command again to continue.';

  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --leave-volumes --skip worker-3 --yes',
  ];

  static override flags = {
    ...yesFlag,
    ...hostFlag,
    ...skipFlag,
    'dry-run': Flags.boolean({
      description:
        'Only refresh the package lists and show the plan; exit with 1 if a server is due',
    }),
    'leave-volumes': Flags.boolean({
      description: 'Move no volume to its standby; services with data wait for their server',
      default: false,
    }),
    timeout: Flags.string({
      description: 'Maximum time for each step, such as a drain, an installation or a reboot',
      default: PATCH_TIMEOUT,
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterPatchCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    if (timeoutMs < 10_000)
      throw new CommandError('--timeout must be at least 10s', ExitCode.USAGE);
    const report = (node: Node, line: string): void =>
      this.terminal.err(`${nodeName(node)}: ${singleLine(line)}\n`);
    const options = {
      locator: await Locator.of(flags.socket, flags.host),
      skip: flags.skip ?? [],
      leavesVolumes: flags['leave-volumes'],
      timeoutMs,
      report,
    };
    await withCluster(flags.socket, async (cluster) => {
      if (!flags['dry-run']) await requireRole(cluster, 'admin', 'patch the cluster');
      const hosts = await findHosts(cluster, options);
      const shown = await makePlan(cluster, hosts, options);
      this.terminal.out(planText(shown, hosts.skipped, this.terminal.columns));
      if (shown.plan.steps.length === 0) return this.print('No server is due.');
      if (flags['dry-run']) {
        process.exitCode = ExitCode.FAILED;
        return;
      }
      const count = shown.plan.steps.filter(({ reboots }) => reboots).length;
      if (count > 0)
        await confirm(flags, `This upgrades and reboots ${serversText(count)}, one at a time.`);

      await claimAll(hosts.toClaim);
      // Another run may have continued while this one waited for its confirmation.
      const { plan, state } = await makePlan(cluster, hosts, options);
      if (!hasSameEffects(plan, shown.plan)) {
        throw new CommandError(
          'cannot patch the cluster: it has changed since the plan was made; run the command again',
        );
      }
      let interrupt: Interrupt | undefined;
      const onInterrupt = (): void =>
        void interrupt?.()
          .then((text) => this.terminal.err(`\n${singleLine(text)}\n`))
          .finally(() => process.kill(process.pid, 'SIGINT'));
      process.once('SIGINT', onInterrupt);
      const outages = await runPatch(controlOf(cluster, this.terminal, timeoutMs), plan, state, {
        timeoutMs,
        hostOf: ({ id }) => hosts.byNode.get(id) ?? assert.fail('no host'),
        claimed: hosts.toClaim,
        skipped: hosts.skipped.map(({ id }) => id),
        report,
        onServer: (given) => (interrupt = given),
      }).finally(() => process.off('SIGINT', onInterrupt));
      this.print(
        count > 0 ? `Patched and rebooted ${serversText(count)}.` : 'Finished the earlier run.',
      );
      for (const line of outages) this.print(line);
      if (hosts.skipped.length > 0)
        this.print(`Skipped: ${hosts.skipped.map(nodeName).join(', ')}`);
    });
  }
}
