/** `skein cert root`. */
import { localRootCertificate } from '../../../shared/client/routes/certificates.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';

export class CertRootCommand extends ClientCommand {
  static override summary = 'Print the root certificate of the CA for local names';
  static override description =
    'The local CA certifies names that end in .localhost, .test, .internal or .home.arpa, and ' +
    'its root is valid for no others. Add it to the trust store of your browser or system.';

  static override examples = ['<%= config.bin %> <%= command.id %> > skein-root.pem'];

  async run(): Promise<void> {
    const { flags } = await this.parse(CertRootCommand);
    this.terminal.out(await withCluster(flags.socket, localRootCertificate));
  }
}
