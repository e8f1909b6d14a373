/** `skein cluster unlock-key`: what opens a locked manager. */
import { Flags } from '@oclif/core';
import { ClientCommand } from '../../cli/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { unlockKeyText } from '../../cli/unlock-key.ts';

export class ClusterUnlockKeyCommand extends ClientCommand {
  static override summary = 'Print the key that opens locked managers';
  static override description =
    'Keep it where the managers are not: one that starts needs it, and without it what it keeps is lost. ' +
    '--rotate makes a new one; a manager that is away meanwhile still needs the old one.';

  static override flags = {
    rotate: Flags.boolean({ description: 'make a new key first' }),
    quiet: Flags.boolean({ char: 'q', description: 'only the key' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterUnlockKeyCommand);
    await withCluster(flags.socket, async ({ control, authority }) => {
      const { id, meta, spec } = await theCluster(control);
      if (!spec.encryptionConfig.autoLockManagers) {
        throw new CommandError(
          'the managers are not locked, so there is no key: "skein cluster update --autolock true" locks them',
        );
      }
      if (flags.rotate) {
        const rotation = { managerUnlockKey: true };
        await control.UpdateCluster({
          clusterId: id,
          clusterVersion: meta.version,
          spec,
          rotation,
        });
      }
      const { unlockKey } = await authority.GetUnlockKey({});
      const key = unlockKeyText(unlockKey);
      if (flags.quiet) this.print(key);
      else this.terminal.out(help(key));
    });
  }
}

const help = (key: string): string =>
  `${key}

A manager that was restarted waits for it:

    skein cluster unlock

Keep it where the managers are not. Without it what they have on their disks is lost.
`;
