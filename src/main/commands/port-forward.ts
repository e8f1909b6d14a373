/** `skein port-forward`: a local port that leads to a port of one task. */
import { findRunningTask } from '../../shared/client/access.ts';
import { Code, hasCode } from '../../shared/rpc/errors.ts';
import { argument } from '../cli/flags/arguments.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../cli/command-error.ts';
import { withCluster } from '../cli/connection.ts';
import { attempt, TARGET_HELP, textOrJson } from '../cli/exec/task-target.ts';
import { checkForward, forwardPort } from '../workloads/exec/client/port-forward.ts';

function portsOf(word: string): { readonly localPort: number; readonly port: number } {
  const [, local, remote] = /^(?:(\d*):)?(\d+)$/.exec(word) ?? [];
  const [localPort, port] = [Number(local ?? remote), Number(remote)];
  if (port >= 1 && port <= 65_535 && localPort <= 65_535) return { localPort, port };
  throw new CommandError(
    `invalid port "${word}": expected [LOCAL:]PORT, as in 8080:80`,
    ExitCode.USAGE,
  );
}

export class PortForwardCommand extends ClientCommand {
  static override summary = 'Forward a local port to a running task';
  static override description = `Listens on 127.0.0.1 until it is interrupted. The port need not be published. ${TARGET_HELP}`;
  static override examples = [
    '<%= config.bin %> port-forward shop_db 5432',
    '<%= config.bin %> port-forward web.2 8080:80',
  ];
  static override names = { target: 'service' } as const;
  static override args = {
    target: argument('Service, slot or task ID'),
    ports: argument('TCP port as [LOCAL:]PORT; with LOCAL 0, a free local port is chosen'),
  };
  static override flags = { format: textOrJson };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(PortForwardCommand);
    const { localPort, port } = portsOf(args.ports);
    await withCluster(flags.socket, (cluster) =>
      attempt(`forward to ${args.target}`, async () => {
        const { id: taskId } = await findRunningTask(cluster.control, args.target);
        await checkForward(cluster, { taskId, port });
        const ended = Promise.withResolvers<void>();
        const onError = (error: unknown): void => {
          // The task has ended, or its service now forbids this: no later connection can succeed.
          if (hasCode(error, Code.NOT_FOUND) || hasCode(error, Code.PERMISSION_DENIED))
            ended.reject(error);
          else
            this.terminal.err(
              `Warning: ${error instanceof Error ? error.message : String(error)}\n`,
            );
        };
        using forwarding = await forwardPort(cluster, { taskId, port, localPort, onError });
        for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => ended.resolve());
        const address = `127.0.0.1:${forwarding.localPort}`;
        this.print(
          flags.format === 'json'
            ? JSON.stringify({ address, taskId, port })
            : `Forwarding ${address} to port ${port} of task ${taskId}. Press Ctrl-C to stop.`,
        );
        await ended.promise;
      }),
    );
  }
}
