/** Commands that show all there is to know about what they are given. */
import { ClientCommand, inspectFlags } from './client-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { withCluster } from '../connection.ts';
import { eachReference } from './each-reference.ts';

export type InspectFlags = {
  readonly format: string;
  readonly pretty: boolean;
  readonly defaults: boolean;
};

export abstract class InspectCommand extends ClientCommand {
  static override strict = false;
  static override flags = inspectFlags;

  /** What is shown, in one word. */
  protected abstract readonly kind: string;

  protected abstract inspect(
    cluster: Cluster,
    reference: string,
    flags: InspectFlags,
  ): Promise<void>;

  async run(): Promise<void> {
    // Named one by one: what a class inherits is no property of its own.
    const { flags: own, baseFlags, args } = this.ctor;
    const { argv, flags } = await this.parse({ flags: own, baseFlags, args, strict: false });
    const [pretty, defaults] = [flags['pretty'] === true, flags['defaults'] === true];
    const format = String(flags['format']);
    let isFirst = true;
    await withCluster(String(flags['socket']), (cluster) =>
      eachReference(this.kind, argv, async (reference) => {
        // Between documents, for whoever reads YAML.
        if (!isFirst && format === 'table') this.print(pretty ? '' : '---');
        await this.inspect(cluster, reference, { format, pretty, defaults });
        isFirst = false;
      }),
    );
  }
}
