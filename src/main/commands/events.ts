/** `skein events`. */
import { Flags } from '@oclif/core';
import { readEvents } from '../../shared/client/monitoring/events.ts';
import { timeMsOf } from '../../shared/spec/syntax/times.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { withCluster } from '../cli/connection.ts';
import { forFlag } from '../cli/flags/flag-map.ts';
import { eventJson, eventLine } from '../cli/present/events.ts';
import { realEnv } from '../env.ts';

export class EventsCommand extends ClientCommand {
  static override summary = 'Show what changed in the cluster, and who asked for it';
  static override description =
    'Each manager keeps up to 100,000 events for 14 days. Task changes are summed per service; ' +
    'each failure is shown with its exit code.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --since 2d --service shop_web',
    '<%= config.bin %> <%= command.id %> --follow --format json',
  ];

  static override names = { '--service': 'service' } as const;
  static override flags = {
    since: Flags.string({
      description:
        'Show only events newer than a duration or timestamp, e.g. 10m, 7d or 2026-01-31T10:00:00Z',
      default: '1h',
    }),
    service: Flags.string({
      description: 'Show only events of the service with this name or ID, and of its tasks',
    }),
    stack: Flags.string({ description: 'Show only events of this stack' }),
    follow: Flags.boolean({ char: 'f', description: 'Keep streaming new events' }),
    format: Flags.string({
      description: 'Output format; json is one object per line',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(EventsCommand);
    const { service, stack, follow } = flags;
    const sinceMs = forFlag('since', () => timeMsOf(flags.since, realEnv.nowMs()));
    const interrupt = new AbortController();
    const onInterrupt = (): void => interrupt.abort();
    process.once('SIGINT', onInterrupt);
    process.stdout.once('error', onInterrupt);
    const onWarning = (text: string): void => this.terminal.err(`Warning: ${text}\n`);
    const options = { sinceMs, service, stack, follow, onWarning, signal: interrupt.signal };
    try {
      await withCluster(flags.socket, async (cluster) => {
        for await (const event of readEvents(cluster, options)) {
          const line =
            flags.format === 'json' ? JSON.stringify(eventJson(event)) : eventLine(event);
          await this.terminal.pour('out', Buffer.from(`${line}\n`));
        }
      });
    } finally {
      process.off('SIGINT', onInterrupt);
      process.stdout.off('error', onInterrupt);
    }
  }
}
