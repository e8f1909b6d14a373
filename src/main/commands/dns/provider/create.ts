/** `skein dns provider create`. */
import { Args, Flags } from '@oclif/core';
import { DNS_PROVIDER_TYPES, TSIG_ALGORITHMS } from '../../../../shared/model/routes/dns.ts';
import { ClientCommand } from '../../../cli/base-commands/client-command.ts';
import { withDns } from '../../../cli/dns/connection.ts';
import { secretFile } from '../../../cli/keys/secret-file.ts';
import { checkFlags, createProvider, providerRequest } from '../../../cli/dns/provider-flags.ts';

const contentOf = async (flag: string, path: string | undefined): Promise<string> =>
  path === undefined ? '' : (await secretFile(flag, path)).trim();

export class DnsProviderCreateCommand extends ClientCommand {
  static override summary = 'Let the cluster change the records of a DNS zone';
  static override description =
    'The provider is used for certificates, including wildcards, and for the address records of routes with ' +
    'dns=managed. The leader tries it first. Its credential is stored as a secret and never shown. To replace ' +
    'the credential or another setting, run the command again.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> cloudflare --zone example.com --token-file ~/shop-keys/token.txt',
    '<%= config.bin %> <%= command.id %> rfc2136 --zone example.com --server ns1.example.com --key-file ~/shop-keys/skein.key',
    '<%= config.bin %> <%= command.id %> command --zone example.com --program my-hoster',
  ];

  static override args = {
    type: Args.string({
      description: 'Type of the provider',
      options: [...DNS_PROVIDER_TYPES],
      required: true,
      ignoreStdin: true,
    }),
  };
  static override flags = {
    zone: Flags.string({ description: 'Name of the zone, e.g. example.com', required: true }),
    ttl: Flags.string({ description: 'How long resolvers may cache the records', default: '60s' }),
    'token-file': Flags.string({
      description: 'File with the API token, or - for standard input (cloudflare, command)',
    }),
    'api-url': Flags.string({ description: "URL to use instead of Cloudflare's API (cloudflare)" }),
    server: Flags.string({ description: "HOST[:PORT] of the zone's primary server (rfc2136)" }),
    'key-file': Flags.string({
      description: 'File with the TSIG key or only its secret, or - for standard input (rfc2136)',
    }),
    'key-name': Flags.string({
      description: 'Name of the TSIG key, if its file has none (rfc2136)',
    }),
    'key-algorithm': Flags.string({
      description:
        'Algorithm of the TSIG key, if its file has none (rfc2136; default: hmac-sha256)',
      options: [...TSIG_ALGORITHMS],
    }),
    program: Flags.string({
      description: 'Name of a program in /etc/skein/dns on every manager (command)',
    }),
    'name-server': Flags.string({
      description:
        "IP[:PORT] of a server that must have a challenge's record before validation (default: the zone's name servers)",
      multiple: true,
      multipleNonGreedy: true,
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(DnsProviderCreateCommand);
    checkFlags(args.type, flags);
    const secret =
      (await contentOf('key-file', flags['key-file'])) ||
      (await contentOf('token-file', flags['token-file']));
    const request = providerRequest(args.type, flags, secret);
    const { provider, replaced } = await withDns(flags.socket, (cluster) =>
      createProvider(cluster, request, (text) => this.terminal.err(text)),
    );
    this.print(`${replaced ? 'Replaced' : 'Created'} the DNS provider of ${provider.zone}.`);
  }
}
