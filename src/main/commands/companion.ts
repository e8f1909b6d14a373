/** `skein companion`: runs beside a Docker Engine that is a node of the cluster. */
import { Command, Flags } from '@oclif/core';
import { whyOf } from '../../shared/kit/why.ts';
import { COMPANION } from '../../shared/model/nodes/companion.ts';
import { CommandError } from '../cli/command-error.ts';
import { findEngine } from '../cli/docker/engine.ts';
import { hostPort, logStoreBytesOf, nodeFlags } from '../cli/flags/node-flags.ts';
import { Places } from '../cli/places.ts';
import { processTerminal } from '../cli/terminal/terminal.ts';
import { requireLinux } from '../cli/linux-only.ts';

export class CompanionCommand extends Command {
  static override summary = 'Run a companion for a Docker Engine node in the foreground';
  static override description =
    'Adds exec, cp, port-forward, stored logs and usage to a Docker Engine that is a node of ' +
    "the cluster. It uses the engine's certificate, so it needs no join token, and it starts " +
    'and stops no task.\n\n"skein node equip" on a manager runs it as a container, without a ' +
    'login on the host.';

  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --install registry.example.com/skein',
  ];

  static override flags = {
    'engine-addr': nodeFlags['engine-addr'],
    'state-dir': Flags.string({
      char: 'd',
      description: "Directory for the stored logs (default: a node's, with the suffix -companion)",
    }),
    'listen-mesh': Flags.string({
      description: "HOST:PORT on which other nodes connect to the engine's tasks",
      default: `0.0.0.0:${COMPANION.meshPort}`,
    }),
    'log-store': nodeFlags['log-store'],
    'log-level': nodeFlags['log-level'],
    install: Flags.string({
      description: `Start the container ${COMPANION.name} from this image of Skein, and exit`,
      helpValue: 'IMAGE',
      exclusive: ['state-dir', 'listen-mesh', 'log-store'],
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(CompanionCommand);
    requireLinux('companion');
    const listen = hostPort('listen-mesh', flags['listen-mesh'], COMPANION.meshPort);
    const logStoreBytes = logStoreBytesOf(flags);
    const { socketPath: engineSocket } = await findEngine(flags['engine-addr']);
    if (flags.install !== undefined) return await installFrom(flags.install, engineSocket);
    const { runCompanion } = await import('../daemon/companion-daemon.ts');
    const { daemonLog } = await import('../daemon/daemon-log.ts');
    const stateDir = flags['state-dir'] ?? `${new Places().stateDir}-companion`;
    const log = daemonLog(flags['log-level'], processTerminal());
    await runCompanion({ engineSocket, stateDir, listen, logStoreBytes, log });
  }
}

async function installFrom(image: string, engineSocket: string): Promise<void> {
  const { engineClient } = await import('../../shared/host/docker/client.ts');
  const { install } = await import('../orchestration/engines/companion/container.ts');
  try {
    const result = await install(engineClient({ socketPath: engineSocket }), {
      image,
      engineSocket,
    });
    processTerminal().out(`${COMPANION.name}: ${result}\n`);
  } catch (error) {
    throw new CommandError(`cannot install the companion: ${whyOf(error)}`);
  }
}
