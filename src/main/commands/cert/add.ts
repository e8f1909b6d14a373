/** `skein cert add`. */
import { Flags } from '@oclif/core';
import { addCertificate } from '../../../shared/client/routes/certificates.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { pemFile } from '../../cli/keys/secret-file.ts';
import { chainWarning } from '../../cli/present/object-warnings.ts';

export class CertAddCommand extends ClientCommand {
  static override summary = 'Add or replace a certificate of your own';
  static override description =
    'Routes use the certificate for every host that it is valid for, unless they name another ' +
    'one. Skein does not renew it: add the next one under the same name.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> wildcard --cert ~/shop-keys/fullchain.pem --key ~/shop-keys/privkey.pem',
  ];

  static override args = { name: argument('Name of the certificate') };
  static override flags = {
    cert: Flags.string({
      description: 'PEM file with the certificate and its intermediates, or - for standard input',
      required: true,
    }),
    key: Flags.string({
      description: 'PEM file with the unencrypted private key, or - for standard input',
      required: true,
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(CertAddCommand);
    const chainPem = await pemFile('cert', flags.cert);
    const keyPem = flags.key === flags.cert ? chainPem : await pemFile('key', flags.key);
    const { certificate, replaced } = await withCluster(flags.socket, (cluster) =>
      addCertificate(cluster, { name: args.name, chainPem, keyPem }),
    );
    const { name, names, hosts, notAfterMs } = certificate;
    const until = new Date(notAfterMs).toISOString().slice(0, 10);
    this.print(
      `${replaced ? 'Replaced' : 'Added'} certificate ${name} for ${names.join(', ')}, valid until ${until}.`,
    );
    this.print(hosts.length === 0 ? 'No route uses it yet.' : `It serves ${hosts.join(', ')}.`);
    this.terminal.err(chainWarning(chainPem));
  }
}
