/** `skein token rm`. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { removeToken } from '../../../shared/client/tokens.ts';
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';

export class TokenRmCommand extends RemovalCommand {
  static override summary = 'Remove API tokens and end their open streams';
  static override usage = 'token rm [FLAGS] TOKEN...';
  protected override readonly kind = 'token';

  protected override remove(cluster: Cluster, reference: string): Promise<void> {
    return removeToken(cluster, reference);
  }
}
