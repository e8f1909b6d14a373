/** `skein leave`: takes this machine's node out of its cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Flags } from '@oclif/core';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../cli/command-error.ts';
import { withCluster } from '../cli/connection.ts';
import { realEnv } from '../env.ts';
import { Channel } from '../cluster/rpc/client.ts';

/** Ending tasks may take its time. */
const TIMEOUT_MS = 90_000;
const CALL = { timeoutMs: 5000 } as const;
const POLL_MS = 200;
/** A manager that becomes a worker on its way closes its socket for a moment. */
const GONE_MS = 2000;

export class LeaveCommand extends ClientCommand {
  static override summary = "Remove this host's node from its cluster";
  static override description =
    'The node stops its tasks, deletes its cluster state and exits. Demote a manager first, ' +
    'or use --force. Afterwards, run "skein node rm" on a manager to remove the node from the ' +
    'node list.';

  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --force',
  ];

  static override flags = {
    force: Flags.boolean({
      description:
        'Leave even if the node is a manager or has the only copy of a volume or written file. That data stays on the host',
    }),
  };

  protected override readonly scope = 'host';

  async run(): Promise<void> {
    const { flags } = await this.parse(LeaveCommand);
    await withCluster(flags.socket, ({ operations }) =>
      operations.Leave({ force: flags.force }, CALL),
    );
    await untilGone(flags.socket);
    this.print('The node has left the cluster.');
  }
}

/** @throws CommandError when the node still answers after a long while */
export async function untilGone(socketPath: string): Promise<void> {
  const beganMs = realEnv.nowMs();
  let seenMs = beganMs;
  while (realEnv.nowMs() - seenMs < GONE_MS) {
    await sleep(POLL_MS);
    if (await answers(socketPath)) seenMs = realEnv.nowMs();
    if (seenMs - beganMs > TIMEOUT_MS) {
      throw new CommandError(
        'timed out waiting for the node to exit; check its daemon log',
        ExitCode.TIMEOUT,
      );
    }
  }
}

async function answers(path: string): Promise<boolean> {
  using channel = new Channel({ to: 'socket', path });
  try {
    await channel.service('Health').Check({ service: '' }, CALL);
    return true;
  } catch (error) {
    if (error instanceof Error) return false;
    throw error;
  }
}
