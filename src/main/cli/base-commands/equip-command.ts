/** What `node equip` and `node unequip` share: the choice of nodes, the wait and the output. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { EquipResult, EquipWait, NodeSelection } from '../../../shared/client/nodes/equip.ts';
import { ClientCommand } from './client-command.ts';
import { combined, CommandError, ExitCode } from '../command-error.ts';
import { withCluster } from '../connection.ts';
import { timeoutMsOf } from '../rollout/wait.ts';

export const equipFlags = {
  all: Flags.boolean({ description: 'Select every Docker Engine node' }),
  timeout: Flags.string({
    description: 'Maximum time to wait, e.g. 90s; 0 waits indefinitely',
    default: '5m',
  }),
  format: Flags.string({
    description: 'Output format; json prints one object per node',
    options: ['text', 'json'],
    default: 'text',
  }),
};

type Parsed = {
  readonly argv: readonly unknown[];
  readonly flags: {
    readonly socket: string;
    readonly all: boolean;
    readonly timeout: string;
    readonly format: string;
  };
};

type Change = (
  cluster: Cluster,
  nodes: NodeSelection,
  wait: EquipWait,
) => Promise<readonly EquipResult[]>;

const isFailure = ({ result }: EquipResult): boolean => result === 'failed' || result === 'timeout';

function lineOf({ hostname, result, companion, message }: EquipResult): string {
  if (result === 'equipped') return `${hostname}: companion ${companion} is connected`;
  return `${hostname}: ${result === 'unequipped' ? 'companion removed' : `unchanged: ${message}`}`;
}

export abstract class EquipCommand extends ClientCommand {
  protected async change(verb: string, { argv, flags }: Parsed, change: Change): Promise<void> {
    if (flags.all === argv.length > 0) {
      throw new CommandError('specify either nodes or --all', ExitCode.USAGE);
    }
    const interrupted = new AbortController();
    const onInterrupt = (): void => interrupted.abort();
    const wait = { timeoutMs: timeoutMsOf(flags.timeout), signal: interrupted.signal };
    process.once('SIGINT', onInterrupt);
    const results = await withCluster(flags.socket, (cluster) =>
      change(cluster, flags.all ? 'all' : argv.map(String), wait),
    ).finally(() => process.off('SIGINT', onInterrupt));
    if (results.length === 0) this.terminal.err('The cluster has no Docker Engine node.\n');
    for (const result of results) {
      if (flags.format === 'json') this.print(JSON.stringify(result));
      else if (!isFailure(result)) this.print(lineOf(result));
    }
    const failures = results.filter(isFailure).map(({ hostname, result, message }) => {
      const cause = result === 'timeout' ? `timed out: ${message}` : message;
      const lines = `cannot ${verb} node ${hostname}: ${cause}`.split('\n');
      return new CommandError(lines, result === 'timeout' ? ExitCode.TIMEOUT : ExitCode.FAILED);
    });
    if (failures.length > 0) throw combined(failures);
  }
}
