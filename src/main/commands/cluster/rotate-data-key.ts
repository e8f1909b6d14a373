/** `skein cluster rotate-data-key`: a new key for the log of one manager. */
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';

export class ClusterRotateDataKeyCommand extends ClientCommand {
  static override summary = "Rotate the key that encrypts this manager's raft log";
  static override description =
    'Re-encrypts the raft log of the manager at --socket with a new key while the manager ' +
    'keeps running, and exits once no data is encrypted with the old key. Each manager has ' +
    'its own key, so run this command on every manager.';

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterRotateDataKeyCommand);
    await withCluster(flags.socket, async ({ operations }) => {
      await operations.RotateDataKey({});
      this.print("Rotated this manager's raft encryption key. Other managers have their own keys.");
    });
  }
}
