/** `skein dns provider create`. */
import { Args, Flags } from '@oclif/core';
import {
  DNS_LIMITS,
  DNS_PROVIDER_TYPES,
  TSIG_ALGORITHMS,
} from '../../../../shared/model/routes/dns.ts';
import { durationMsOf } from '../../../../shared/spec/syntax/quantities.ts';
import { ClientCommand } from '../../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../../cli/command-error.ts';
import { withDns } from '../../../cli/dns/connection.ts';
import { parseKeyFile } from '../../../cli/dns/key-file.ts';
import { forFlag } from '../../../cli/flags/flag-map.ts';
import { secretFile } from '../../../cli/keys/secret-file.ts';

/** The flags of each type, and whether they are required. */
const FLAGS_OF: Readonly<Record<string, Readonly<Record<string, boolean>>>> = {
  cloudflare: { 'token-file': true, 'api-url': false },
  rfc2136: { server: true, 'key-file': true, 'key-name': false, 'key-algorithm': false },
  command: { program: true, 'token-file': false },
};

/** Longer than the leader takes to try a provider that does not respond. */
const CALL = { timeoutMs: 90_000 } as const;

function checkFlags(type: string, flags: Readonly<Record<string, unknown>>): void {
  for (const name of Object.values(FLAGS_OF).flatMap((each) => Object.keys(each))) {
    const [isRequired, isGiven] = [FLAGS_OF[type]?.[name], flags[name] !== undefined];
    if (isGiven ? isRequired === undefined : isRequired === true)
      throw new CommandError(
        `the type ${type} ${isGiven ? 'does not take' : 'needs'} --${name}`,
        ExitCode.USAGE,
      );
  }
}

function ttlSecondsOf(text: string): number {
  const seconds = /^\d+$/.test(text)
    ? Number(text)
    : forFlag('ttl', () => durationMsOf(text)) / 1000;
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= DNS_LIMITS.ttlSeconds) return seconds;
  throw new CommandError(
    `--ttl: expected whole seconds from 1s to ${DNS_LIMITS.ttlSeconds}s`,
    ExitCode.USAGE,
  );
}

const contentOf = async (flag: string, path: string | undefined): Promise<string> =>
  path === undefined ? '' : (await secretFile(flag, path)).trim();

export class DnsProviderCreateCommand extends ClientCommand {
  static override summary = 'Let the cluster change the records of a DNS zone';
  static override description =
    'The provider is used for certificates, including wildcards, and for the address records of routes with ' +
    'dns=managed. The leader tries it first. Its credential is stored as a secret and never shown. To replace ' +
    'the credential or another setting, run the command again.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> cloudflare --zone example.com --token-file token.txt',
    '<%= config.bin %> <%= command.id %> rfc2136 --zone example.com --server ns1.example.com --key-file skein.key',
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
    const key = parseKeyFile(await contentOf('key-file', flags['key-file']));
    const credential = key.secret || (await contentOf('token-file', flags['token-file']));
    const wanted = {
      type: args.type,
      zone: flags.zone,
      ttlSeconds: ttlSecondsOf(flags.ttl),
      server: flags.server ?? flags['api-url'] ?? '',
      keyName: flags['key-name'] ?? key.name,
      keyAlgorithm: flags['key-algorithm'] ?? key.algorithm,
      program: flags.program ?? '',
      nameServers: flags['name-server'] ?? [],
    };
    const { provider, replaced, warning } = await withDns(flags.socket, ({ dns }) =>
      dns.CreateProvider({ provider: wanted, credential }, CALL),
    );
    this.print(`${replaced ? 'Replaced' : 'Created'} the DNS provider of ${provider.zone}.`);
    if (warning !== '') this.terminal.err(`Warning: ${warning}\n`);
    if (provider.program !== '')
      this.terminal.err('Only the leader has tried the program. Install it on every manager.\n');
    if (provider.held)
      this.terminal.err(
        'Warning: this cluster was restored, and changes no record until "skein dns resume"\n',
      );
  }
}
