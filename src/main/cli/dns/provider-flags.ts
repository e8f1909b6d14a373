/** Creates a DNS provider from the flags of `dns provider create`. */
import { DNS_LIMITS } from '../../../shared/model/routes/dns.ts';
import { durationMsOf } from '../../../shared/spec/syntax/quantities.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { parseKeyFile } from './key-file.ts';
import { forFlag } from '../flags/flag-map.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import {
  CreateDnsProviderRequest,
  type CreateDnsProviderResponse,
} from '../../../shared/wire/gen/dns.ts';

/** The flags of each type, and whether they are required. */
const FLAGS_OF: Readonly<Record<string, Readonly<Record<string, boolean>>>> = {
  cloudflare: { 'token-file': true, 'api-url': false },
  rfc2136: { server: true, 'key-file': true, 'key-name': false, 'key-algorithm': false },
  command: { program: true, 'token-file': false },
};

/** Longer than the leader takes to try a provider that does not respond. */
const CALL = { timeoutMs: 90_000 } as const;

export function checkFlags(type: string, flags: Readonly<Record<string, unknown>>): void {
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

type ProviderFlags = {
  readonly zone: string;
  readonly ttl: string;
  readonly 'name-server': readonly string[] | undefined;
} & Readonly<
  Record<'server' | 'api-url' | 'key-name' | 'key-algorithm' | 'program', string | undefined>
>;

/** @param secret the content of the key file or the token file */
export function providerRequest(
  type: string,
  flags: ProviderFlags,
  secret: string,
): CreateDnsProviderRequest {
  const key = type === 'rfc2136' ? parseKeyFile(secret) : { name: '', algorithm: '', secret };
  const provider = {
    type,
    zone: flags.zone,
    ttlSeconds: ttlSecondsOf(flags.ttl),
    server: flags.server ?? flags['api-url'] ?? '',
    keyName: flags['key-name'] ?? key.name,
    keyAlgorithm: flags['key-algorithm'] ?? key.algorithm,
    program: flags.program ?? '',
    nameServers: flags['name-server'] ?? [],
  };
  return CreateDnsProviderRequest.create({ provider, credential: key.secret });
}

export async function createProvider(
  { dns }: Cluster,
  request: CreateDnsProviderRequest,
  err: (text: string) => void,
): Promise<CreateDnsProviderResponse> {
  const response = await dns.CreateProvider(request, CALL);
  const { provider, warning } = response;
  if (warning !== '') err(`Warning: ${warning}\n`);
  if (provider.program !== '')
    err('Only the leader has tried the program. Install it on every manager.\n');
  if (provider.held)
    err('Warning: this cluster was restored, and changes no record until "skein dns resume"\n');
  return response;
}
