/** `skein top`. */
import { Args, Flags } from '@oclif/core';
import { stackServices } from '../../shared/client/stacks.ts';
import { readUsage, readUsageHistory } from '../../shared/client/monitoring/usage.ts';
import { USAGE } from '../../shared/model/monitoring/usage.ts';
import { SyntaxProblem } from '../../shared/spec/syntax/problem.ts';
import { ClientCommand, listFlags } from '../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../cli/command-error.ts';
import { withCluster } from '../cli/connection.ts';
import { forFlag } from '../cli/flags/flag-map.ts';
import { NODES_VIEW, SERVICES_VIEW, TASKS_VIEW, usageListing } from '../cli/present/usage.ts';
import { durationMsOf } from '../../shared/spec/syntax/quantities.ts';

function spanMsOf(text: string): number {
  const spanMs = durationMsOf(text);
  if (spanMs >= USAGE.sampleMs && spanMs <= USAGE.dayMs) return Math.round(spanMs);
  throw new SyntaxProblem(`"${text}" is out of range; use a duration from 10s to 24h`);
}

export class TopCommand extends ClientCommand {
  static override summary = 'Show the CPU and memory that services, tasks or nodes use';
  static override description =
    'CPU is in cores, as in reservations and limits. Nodes take a sample every 10 seconds. ' +
    '"?" means unknown, and "+" that some tasks are missing from a sum.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --stack shop --since 24h',
    '<%= config.bin %> <%= command.id %> shop_web',
    '<%= config.bin %> <%= command.id %> --nodes --format json',
  ];

  static override names = { service: 'service' } as const;
  static override args = {
    service: Args.string({ description: 'Show the tasks of the service with this name or ID' }),
  };

  static override flags = {
    nodes: Flags.boolean({
      description: 'Show nodes instead of services',
      exclusive: ['tasks', 'stack'],
    }),
    tasks: Flags.boolean({ description: 'Show running tasks instead of services' }),
    stack: Flags.string({ description: 'Show only this stack' }),
    node: Flags.string({ description: 'Show only what runs on the node with this name or ID' }),
    since: Flags.string({
      description: 'Add the history and the peak of this duration, at most 24h, e.g. 1h',
    }),
    format: listFlags.format,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(TopCommand);
    const { nodes, stack, node, since, format } = flags;
    if (nodes && args.service !== undefined) {
      throw new CommandError('--nodes cannot be combined with a service', ExitCode.USAGE);
    }
    const spanMs = since === undefined ? undefined : forFlag('since', () => spanMsOf(since));
    const tasks = flags.tasks || args.service !== undefined;
    const of = nodes ? 'nodes' : tasks ? 'tasks' : 'services';
    const selector = { service: args.service, stack, node };
    const [usage, history] = await withCluster(flags.socket, async (cluster) => {
      if (stack !== undefined) await stackServices(cluster.control, stack);
      return await Promise.all([
        readUsage(cluster, { ...selector, tasks, nodes }),
        spanMs === undefined ? undefined : readUsageHistory(cluster, { ...selector, of, spanMs }),
      ]);
    });
    const style = { format, quiet: false, 'no-trunc': true };
    if (nodes) this.list(style, { rows: usage.nodes, ...usageListing(NODES_VIEW, history) });
    else if (tasks) this.list(style, { rows: usage.tasks, ...usageListing(TASKS_VIEW, history) });
    else this.list(style, { rows: usage.services, ...usageListing(SERVICES_VIEW, history) });
    const notes = [...usage.notes, ...(history?.notes ?? [])];
    for (const text of new Set(notes.map((note) => note.text))) {
      this.terminal.err(`warning: usage is missing: ${text}\n`);
    }
  }
}
