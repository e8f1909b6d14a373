/** `skein cluster unlock-key`: what opens a locked manager. */
import { Flags } from '@oclif/core';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { setNewUnlockKey } from '../../cli/keys/new-unlock-key.ts';
import { unlockKeyHelp } from '../../cli/present/unlock-key.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { unlockKeyText } from '../../../shared/model/unlock-key.ts';

export class ClusterUnlockKeyCommand extends ClientCommand {
  static override summary = 'Print or rotate the unlock key';
  static override description =
    'With autolock enabled, a manager needs the unlock key after every restart. Store the key ' +
    'away from the managers: their data cannot be recovered without it. A manager that is ' +
    'down during a rotation still needs the old key.';

  static override flags = {
    rotate: Flags.boolean({ description: 'Generate a new unlock key' }),
    quiet: Flags.boolean({ char: 'q', description: 'Print only the unlock key' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterUnlockKeyCommand);
    await withCluster(flags.socket, async (cluster) => {
      const { spec } = await theCluster(cluster.control);
      if (!spec.encryptionConfig.autoLockManagers) {
        throw new CommandError(
          'there is no unlock key because autolock is disabled; enable it with "skein cluster ' +
            'update --autolock true"',
        );
      }
      const textOf = flags.quiet ? (key: string) => `${key}\n` : unlockKeyHelp;
      if (flags.rotate) return await setNewUnlockKey(cluster, 'out', textOf);
      const { unlockKey } = await cluster.authority.GetUnlockKey({});
      this.terminal.out(textOf(unlockKeyText(unlockKey)));
    });
  }
}
