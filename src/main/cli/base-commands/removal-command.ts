/** Commands that remove what they are given. */
import { ClientCommand } from './client-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { withCluster } from '../connection.ts';
import { eachReference } from './each-reference.ts';

export abstract class RemovalCommand extends ClientCommand {
  static override strict = false;

  /** What is removed, in one word. */
  protected abstract readonly kind: string;

  protected abstract remove(cluster: Cluster, reference: string, isForced: boolean): Promise<void>;

  async run(): Promise<void> {
    // Named one by one: what a class inherits is no property of its own.
    const { flags: own, baseFlags, args } = this.ctor;
    const { argv, flags } = await this.parse({ flags: own, baseFlags, args, strict: false });
    await withCluster(String(flags['socket']), (cluster) =>
      eachReference(this.kind, argv, async (reference) => {
        await this.remove(cluster, reference, (flags['force'] ?? flags['yes']) === true);
        this.print(reference);
      }),
    );
  }
}
