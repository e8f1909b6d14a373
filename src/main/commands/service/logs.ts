/** `skein service logs`: what tasks write, stdout and stderr kept apart. */
import { forFlag } from '../../cli/flags/flag-map.ts';
import { Flags } from '@oclif/core';
import { argument } from '../../cli/flags/arguments.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import type { Node, Task } from '../../../shared/wire/gen/objects.ts';
import type { LogContext } from '../../../shared/wire/gen/logbroker.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';
import { CommandError } from '../../cli/command-error.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { withCluster } from '../../cli/connection.ts';
import { findService, findTask, tasksNamed } from '../../../shared/client/lookup.ts';
import { wholeLines } from '../../../shared/client/logs/log-lines.ts';
import { LogReader } from '../../../shared/client/logs/logs.ts';
import { timeText } from '../../../shared/spec/message-json.ts';
import { loggedTaskOf, shortTaskName } from '../../../shared/client/logs/logged-task.ts';
import { PrintedLines } from '../../../shared/client/logs/printed-lines.ts';
import { sortedPast } from '../../../shared/client/logs/sorted-past.ts';
import { singleLine } from '../../cli/terminal/terminal-text.ts';
import { integerOf } from '../../../shared/spec/syntax/problem.ts';
import { timeMsOf } from '../../../shared/spec/syntax/times.ts';
import { realEnv } from '../../env.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';

type Selector = { readonly serviceIds?: readonly string[]; readonly taskIds?: readonly string[] };

/** Lines as the log broker counts them: -(n + 1) for the last n, 0 for all. */
export function tailOf(text: string): number {
  return text === 'all' ? 0 : -(integerOf(text, 0, 1_000_000_000) + 1);
}

export class ServiceLogsCommand extends ClientCommand {
  static override summary = 'Show the logs of a service or task';
  static override description =
    "A task's standard error is written to standard error. If a node is unreachable, the " +
    'command prints the logs from the other nodes and then fails. For tasks that no longer ' +
    'exist, use "skein logs".';

  static override examples = ['<%= config.bin %> <%= command.id %> --follow --tail 10 web'];
  static override names = { service: 'service' } as const;
  static override args = {
    service: argument('Name or ID of a service, or of a task such as web.1'),
  };
  static override flags = {
    follow: Flags.boolean({ char: 'f', description: 'Keep streaming new log lines' }),
    tail: Flags.string({
      char: 'n',
      description: 'Number of lines to show from the end of each task\'s log, or "all"',
      default: 'all',
    }),
    since: Flags.string({
      description:
        'Show only lines newer than a duration or timestamp, e.g. 10m or 2026-01-31T10:00:00Z',
    }),
    timestamps: Flags.boolean({ char: 't', description: 'Prefix each line with its timestamp' }),
    raw: Flags.boolean({ description: 'Do not prefix lines with the task and node names' }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ServiceLogsCommand);
    const { since, follow } = flags;
    const tail = forFlag('tail', () => tailOf(flags.tail));
    const sinceMs =
      since === undefined ? undefined : forFlag('since', () => timeMsOf(since, realEnv.nowMs()));
    const options = {
      streams: [],
      follow,
      tail,
      since: sinceMs === undefined ? undefined : timestampOf(sinceMs),
    };
    const interrupt = new AbortController();
    const onInterrupt = (): void => interrupt.abort();
    process.once('SIGINT', onInterrupt);
    // Nobody reads any more.
    process.stdout.once('error', onInterrupt);
    try {
      await withCluster(flags.socket, async (cluster) => {
        const selector = await selectorOf(cluster.control, args.service);
        const prefixes = new Map<string, string>();
        const printed = new PrintedLines(({ of: { context, timestamp } }) => {
          const prefix = prefixes.get(context.taskId) ?? '';
          return flags.timestamps && timestamp ? `${timeText(timestamp)} ${prefix}` : prefix;
        });
        const messages = new LogReader(
          cluster,
          { selector, options },
          {
            signal: interrupt.signal,
            onOutage: (text) => this.terminal.err(`${text}\n`),
            before: async ({ context }) => {
              if (flags.raw || prefixes.has(context.taskId)) return;
              prefixes.set(context.taskId, `${await taskName(cluster.control, context)} | `);
            },
          },
        );
        const pieces = sortedPast(wholeLines(messages.batches()), printed, { follow });
        try {
          for await (const { isStderr, bytes } of pieces)
            await this.terminal.pour(isStderr ? 'err' : 'out', bytes);
        } catch (error) {
          throw await withNodeNames(error, cluster.control);
        }
      });
    } finally {
      process.off('SIGINT', onInterrupt);
      process.stdout.off('error', onInterrupt);
    }
  }
}

async function selectorOf(control: Control, reference: string): Promise<Selector> {
  try {
    return { serviceIds: [(await findService(control, reference)).id] };
  } catch (error) {
    if (!hasClientCode(error, 'not-found')) throw error;
  }
  const named = await tasksNamed(control, reference);
  if (named.length > 0) return { taskIds: named.map(({ id }) => id) };
  try {
    return { taskIds: [(await findTask(control, reference)).id] };
  } catch (error) {
    if (!hasClientCode(error, 'not-found')) throw error;
    throw new CommandError(
      `service or task ${reference} not found; list services with "skein service ls"`,
    );
  }
}

/** The broker's list of what it could not read is SwarmKit's: it calls itself a warning, and has node IDs. */
async function withNodeNames(failure: unknown, control: Control): Promise<unknown> {
  const message = failure instanceof Error ? failure.message : '';
  const [, reasons] =
    /^warning: incomplete log stream\. (?:.*?reasons: )?(.*)$/s.exec(message) ?? [];
  if (reasons === undefined) return failure;
  const words = reasons.split(' ');
  const named = words.map(async (word, at) =>
    words[at - 1] === 'node' ? nodeName(control, word) : word,
  );
  return new CommandError(`cannot read all logs: ${(await Promise.all(named)).join(' ')}`);
}

async function nodeName(control: Control, nodeId: string): Promise<string> {
  const node = await orMissing<Node>(async () => (await control.GetNode({ nodeId })).node);
  return singleLine(node?.description?.hostname || nodeId);
}

/** `web.2.k3v8q1x0m5za@worker-1` */
async function taskName(control: Control, { taskId, nodeId }: LogContext): Promise<string> {
  const [task, where] = await Promise.all([
    orMissing<Task>(async () => (await control.GetTask({ taskId })).task),
    nodeName(control, nodeId),
  ]);
  return `${singleLine(task === undefined ? taskId : shortTaskName(loggedTaskOf(task)))}@${where}`;
}

/** What is gone by now has no name any more; its lines still count. */
async function orMissing<T>(get: () => Promise<T | undefined>): Promise<T | undefined> {
  try {
    return await get();
  } catch (error) {
    if (hasCode(error, Code.NOT_FOUND)) return undefined;
    throw error;
  }
}
