/** `skein worker`: runs a worker in the foreground. */
import { Command } from '@oclif/core';
import { CommandError } from '../cli/command-error.ts';
import { managerFlags, managerSettingsOf } from '../cli/flags/manager-flags.ts';
import { processTerminal } from '../cli/terminal/terminal.ts';
import { commandName, launcherOf } from '../cli/up/launcher.ts';
import { availabilityOf } from '../cli/flags/availability.ts';
import {
  DEFAULT_PORT,
  executorOf,
  hostnameOf,
  hostPort,
  joinTokenOf,
  listenImagesOf,
  logStoreBytesOf,
  meshSettingsOf,
  nodeFlags,
  offerOf,
} from '../cli/flags/node-flags.ts';
import { requireLinux } from '../cli/linux-only.ts';

export class WorkerCommand extends Command {
  static override summary = 'Run a worker node in the foreground';
  static override description =
    'With a new state directory, joins the cluster at --join-addr. With an existing state ' +
    'directory, resumes as the same node.\n\nCtrl-C stops the worker and its tasks. SIGTERM ' +
    'leaves the tasks running; they are replaced only if the worker is not back within a ' +
    'minute.\n\nA promoted worker becomes a manager without a restart, and then uses the ' +
    'manager flags.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --join-addr 10.0.0.1:2377 --join-token SWMTKN-1-...',
  ];

  static override flags = { ...nodeFlags, ...managerFlags };

  async run(): Promise<void> {
    const { flags } = await this.parse(WorkerCommand);
    requireLinux('worker');
    const { runDaemon } = await import('../daemon/daemon.ts');
    const { daemonLog } = await import('../daemon/daemon-log.ts');
    const { hasIdentity } = await import('../runtime/node/identity-files.ts');
    const address = flags['join-addr'];
    const token = await joinTokenOf(flags);
    const stateDir = flags['state-dir'];
    if (!(await hasIdentity(stateDir)) && (address === undefined || token === undefined)) {
      throw new CommandError(
        `cannot start the worker: ${stateDir} has not joined a cluster yet; give --join-addr ` +
          'and --join-token ("skein cluster token worker" on a manager prints both)',
      );
    }
    const log = daemonLog(flags['log-level'], processTerminal());
    const executor = await executorOf(flags);
    if (executor === undefined)
      throw new CommandError('a worker needs an executor; --executor none is only for managers');
    process.exitCode = await runDaemon({
      stateDir,
      hostname: await hostnameOf(flags),
      join: address === undefined ? undefined : joinOf(address, token ?? ''),
      availability: availabilityOf(flags.availability),
      requestedAvailability:
        flags.availability === undefined ? undefined : availabilityOf(flags.availability),
      executor,
      taskThreads: flags['task-threads'],
      logStoreBytes: logStoreBytesOf(flags),
      listenImages: listenImagesOf(flags),
      offer: offerOf(flags),
      mesh: meshSettingsOf(flags),
      // Used only while the cluster makes this node a manager.
      manager: managerSettingsOf(flags),
      optionsFile: '/etc/default/skein-worker',
      log,
      skein: commandName(launcherOf(this.config.root)),
    });
  }
}

function joinOf(address: string, token: string): { address: string; token: string } {
  const { host, port } = hostPort('join-addr', address, DEFAULT_PORT);
  return { address: host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`, token };
}
