/** `skein cert add`. */
import { X509Certificate } from 'node:crypto';
import { Flags } from '@oclif/core';
import { addCertificate } from '../../../shared/client/routes/certificates.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { parsePem } from '../../base/x509/core/pem.ts';
import { pemFile } from '../../cli/keys/secret-file.ts';

/** Whether the file has one certificate, and that is not self-signed. */
function lacksChain(text: string): boolean {
  const [only, ...others] = parsePem(text).filter(({ label }) => label === 'CERTIFICATE');
  if (only === undefined || others.length > 0) return false;
  const { subject, issuer } = new X509Certificate(only.der);
  return subject !== issuer;
}

export class CertAddCommand extends ClientCommand {
  static override summary = 'Add or replace a certificate of your own';
  static override description =
    'Routes use the certificate for every host that it is valid for, unless they name another ' +
    'one. Skein does not renew it: add the next one under the same name.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> wildcard --cert fullchain.pem --key privkey.pem',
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
    if (lacksChain(chainPem)) {
      this.terminal.err(
        'Warning: the file has no intermediate certificate, so only clients that trust its issuer directly will accept it; add the full chain, such as fullchain.pem\n',
      );
    }
  }
}
