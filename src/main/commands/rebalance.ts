/** `skein rebalance`. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../shared/client/cluster.ts';
import { findService } from '../../shared/client/lookup.ts';
import {
  type MoveEvent,
  type MoveOptions,
  moveTasks,
  planRebalance,
} from '../../shared/client/rebalance.ts';
import { MOVES_MAX } from '../../shared/model/placement/rebalance.ts';
import type { RebalancePlan, TaskMove } from '../../shared/wire/gen/operator.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { CommandError } from '../cli/command-error.ts';
import { withCluster } from '../cli/connection.ts';
import { type Column, tableOf } from '../cli/present/table.ts';
import { moveAndCheckRoutes } from '../cli/rollout/moved-routes.ts';
import { timeoutMsOf, untilInterrupted } from '../cli/rollout/wait.ts';
import { warnOf } from '../../shared/client/service-writes.ts';
import { warnOn } from '../cli/present/plan.ts';

const REASONS: Readonly<Record<string, string>> = {
  preference: 'placement preference',
  spread: 'fewer tasks of the service',
  load: 'fewer tasks in total',
};

const taskName = ({ service, slot }: TaskMove): string => `${service}.${slot}`;

const COLUMNS: readonly Column<TaskMove>[] = [
  { title: 'task', cell: taskName },
  { title: 'from', cell: ({ fromNode }) => fromNode },
  { title: 'to', cell: ({ toNode }) => toNode },
  { title: 'reason', cell: ({ reason }) => REASONS[reason] ?? reason },
];

export class RebalanceCommand extends ClientCommand {
  static override summary = 'Move tasks to nodes that have fewer, such as a new or returned node';
  static override description =
    'Prints a plan for the named services, or for all, and then makes its moves. A new task ' +
    'starts before the old one stops, so services whose updates stop first stay where they are, ' +
    'as do those with local volumes or bind mounts. No further move begins after a failure or Ctrl-C.';

  static override usage = 'rebalance [FLAGS] [SERVICE...]';
  static override examples = [
    '<%= config.bin %> <%= command.id %> --dry-run',
    '<%= config.bin %> <%= command.id %> --max-moves 2 web',
  ];

  static override names = { '...': 'service' } as const;
  static override strict = false;
  static override flags = {
    'dry-run': Flags.boolean({ description: 'Print the plan and change nothing' }),
    'max-moves': Flags.integer({
      description: 'Maximum number of tasks to move',
      min: 1,
      max: MOVES_MAX,
      default: MOVES_MAX,
    }),
    timeout: Flags.string({
      description: 'Maximum time for all moves, e.g. 30m; 0 waits indefinitely',
      default: '0',
    }),
    format: Flags.string({
      description: 'Output format: table, or json (the plan, then one object per event)',
      options: ['table', 'json'],
      default: 'table',
    }),
  };

  #isJson = false;

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(RebalanceCommand);
    const timeoutMs = timeoutMsOf(flags.timeout);
    this.#isJson = flags.format === 'json';
    await withCluster(flags.socket, async (cluster) => {
      const serviceIds: string[] = [];
      for (const word of argv)
        serviceIds.push((await findService(cluster.control, String(word))).id);
      const plan = await planRebalance(cluster, { serviceIds, maxMoves: flags['max-moves'] });
      if (this.#isJson) this.print(JSON.stringify({ type: 'plan', ...plan }));
      else this.#printPlan(plan);
      const moved = new Set(plan.moves.map(({ service }) => service));
      const actions = Array.from(moved, (service) => ({ service, verb: 'move' }));
      await warnOf(cluster, { actions }, warnOn(this.terminal));
      if (flags['dry-run']) return;
      await moveAndCheckRoutes(cluster, this.terminal, {
        timeoutMs,
        mayReplace: ({ spec }) => moved.has(spec.annotations.name),
        run: async () => {
          await untilInterrupted((signal) =>
            this.#move(cluster, plan.moves, { timeoutMs, signal }),
          );
          return plan.moves.map(({ serviceId }) => serviceId);
        },
      });
    });
  }

  #printPlan({ moves, left, hasMore }: RebalancePlan): void {
    if (moves.length === 0) this.print('No task to move');
    else this.terminal.out(tableOf(moves, COLUMNS, this.terminal.columns));
    for (const { service, reason } of left) this.print(`Not moving ${service}: ${reason}`);
    if (hasMore) this.print('More moves are possible; run "skein rebalance" again after these');
  }

  async #move(cluster: Cluster, moves: readonly TaskMove[], options: MoveOptions): Promise<void> {
    const failures: string[] = [];
    let moved = 0;
    const shown = new Set<TaskMove>();
    const onWait = (move: TaskMove, cause: string): void => {
      if (!shown.has(move)) this.terminal.err(`The replacement of ${taskName(move)}: ${cause}\n`);
      shown.add(move);
    };
    for await (const event of moveTasks(cluster, moves, { ...options, onWait })) {
      if (event.type === 'moved') moved += 1;
      if (event.type === 'failed') failures.push(eventText(event));
      if (this.#isJson) this.print(JSON.stringify(event));
      else if (event.type !== 'failed') this.print(eventText(event));
    }
    if (failures.length === 0) return;
    throw new CommandError([...failures, `Stopped after ${moved} of ${moves.length} moves`]);
  }
}

function eventText(event: MoveEvent): string {
  const { move } = event;
  const what = `${taskName(move)} from ${move.fromNode} to ${move.toNode}`;
  if (event.type === 'failed') return `cannot move ${what}: ${event.cause}`;
  return `${event.type === 'moved' ? 'Moved' : 'Moving'} ${what}`;
}
