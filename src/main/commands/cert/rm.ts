/** `skein cert rm`. */
import { removeCertificate } from '../../../shared/client/routes/certificates.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';

export class CertRmCommand extends RemovalCommand {
  static override summary = 'Remove certificates that were added or that no route uses';
  static override usage = 'cert rm [FLAGS] CERTIFICATE...';
  protected override readonly kind = 'certificate';

  protected override remove(cluster: Cluster, reference: string): Promise<void> {
    return removeCertificate(cluster, reference);
  }
}
