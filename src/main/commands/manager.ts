/** `skein manager`: runs a manager in the foreground. */
import { Command, Flags } from '@oclif/core';
import { managerFlags, managerSettingsOf } from '../cli/flags/manager-flags.ts';
import { processTerminal } from '../cli/terminal/terminal.ts';
import { commandName, launcherOf } from '../cli/up/launcher.ts';
import { availabilityOf } from '../cli/flags/availability.ts';
import {
  executorOf,
  hostnameOf,
  joinTokenOf,
  listenImagesOf,
  logStoreBytesOf,
  meshSettingsOf,
  nodeFlags,
  offerOf,
} from '../cli/flags/node-flags.ts';
import { requireLinux } from '../cli/linux-only.ts';

export class ManagerCommand extends Command {
  static override summary = 'Run a manager node in the foreground';
  static override description =
    'With a new state directory, initializes a cluster, or joins an existing cluster if you ' +
    'give --join-addr and the manager join token. With an existing state directory, resumes ' +
    'as the same node.\n\nA manager also runs tasks. With --executor none it starts drained, ' +
    'unless you set --availability. A demoted manager keeps running as a worker, and can be ' +
    'restarted with the same command.\n\nTo recover from a permanent loss of quorum, restart a ' +
    'remaining manager with --force-new-cluster. It becomes the only manager, and keeps its ' +
    'cluster state and the workers.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --state-dir /var/lib/skein',
    '<%= config.bin %> <%= command.id %> --state-dir /var/lib/skein --join-addr 10.0.0.1:2377 --join-token SWMTKN-1-...',
    '<%= config.bin %> <%= command.id %> --listen-remote-api 10.0.0.1:2377 --availability drain',
  ];

  static override flags = {
    ...nodeFlags,
    ...managerFlags,
    'force-new-cluster': Flags.boolean({
      description: 'Recover from a permanent loss of quorum by making this node the only manager',
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ManagerCommand);
    requireLinux('manager');
    const { runDaemon } = await import('../daemon/daemon.ts');
    const { daemonLog } = await import('../daemon/daemon-log.ts');
    const address = flags['join-addr'];
    const log = daemonLog(flags['log-level'], processTerminal());
    const executor = await executorOf(flags);
    process.exitCode = await runDaemon({
      stateDir: flags['state-dir'],
      hostname: await hostnameOf(flags),
      forceNewCluster: flags['force-new-cluster'],
      join:
        address === undefined ? undefined : { address, token: (await joinTokenOf(flags)) ?? '' },
      // A manager without an executor is drained by default.
      availability: availabilityOf(flags.availability ?? (executor ? 'active' : 'drain')),
      requestedAvailability:
        flags.availability === undefined ? undefined : availabilityOf(flags.availability),
      executor,
      taskThreads: flags['task-threads'],
      logStoreBytes: logStoreBytesOf(flags),
      listenImages: listenImagesOf(flags),
      offer: offerOf(flags),
      mesh: meshSettingsOf(flags),
      manager: managerSettingsOf(flags),
      optionsFile: '/etc/default/skein-manager',
      log,
      skein: commandName(launcherOf(this.config.root)),
    });
  }
}
