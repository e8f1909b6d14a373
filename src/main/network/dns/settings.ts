/** Checks the settings of a new provider. No message repeats a value, which may be a misplaced credential. */
import { isIP } from 'node:net';
import { isLoopback } from '../../../shared/host/http.ts';
import {
  DNS_LIMITS,
  DNS_PROVIDER_TYPES,
  TSIG_ALGORITHMS,
} from '../../../shared/model/routes/dns.ts';
import { hostNameOf, isAddressHost } from '../../../shared/model/routes/route-syntax.ts';
import { invalidArgument } from '../../../shared/rpc/refusals.ts';
import { type CreateDnsProviderRequest, DnsProvider } from '../../../shared/wire/gen/dns.ts';
import { serverOf } from './providers/rfc2136.ts';

/** Cloudflare's minimum for most accounts. */
export const DEFAULT_TTL_SECONDS = 60;

function demand(holds: boolean, cause: string): asserts holds {
  if (!holds) throw invalidArgument(`cannot create the DNS provider: ${cause}`);
}

function isApiUrl(text: string): boolean {
  const url = /^[^\s@?#]{1,300}$/.test(text) ? URL.parse(text) : null;
  return (
    url !== null && (url.protocol === 'https:' || (url.protocol === 'http:' && isLoopback(url)))
  );
}

function settingsOfType({ provider, credential }: CreateDnsProviderRequest): Partial<DnsProvider> {
  const { type, server, program } = provider;
  if (type === 'cloudflare') {
    demand(/^[\w.~+/-]+$/.test(credential), '--token-file must contain only the API token');
    demand(
      server === '' || isApiUrl(server),
      '--api-url must be an HTTPS URL without a password or a query',
    );
    return { server };
  }
  if (type === 'command') {
    demand(
      /^\w[\w.-]{0,99}$/.test(program),
      "--program must be the name of a file in the managers' /etc/skein/dns, without a directory",
    );
    demand(!/\p{C}/u.test(credential), '--token-file must contain one line of text');
    return { program };
  }
  demand(type === 'rfc2136', `its type must be one of ${DNS_PROVIDER_TYPES.join(', ')}`);
  const keyName = provider.keyName.toLowerCase().replace(/\.$/, '');
  const keyAlgorithm = provider.keyAlgorithm.toLowerCase() || TSIG_ALGORITHMS[0];
  demand(serverOf(server) !== undefined, '--server must be HOST or HOST:PORT');
  demand(
    keyName.length <= 253 && keyName.split('.').every((label) => /^[\w-]{1,63}$/.test(label)),
    '--key-name must be the name of the TSIG key',
  );
  demand(
    TSIG_ALGORITHMS.some((each) => each === keyAlgorithm),
    `the key's algorithm must be one of ${TSIG_ALGORITHMS.join(', ')}`,
  );
  demand(
    /^[A-Za-z\d+/]{4,}={0,2}$/.test(credential),
    '--key-file must contain the secret in base64, or one key as tsig-keygen or keymgr prints it',
  );
  return { server, keyName, keyAlgorithm };
}

/** In its normal form, with defaults. @throws RpcError InvalidArgument */
export function checkedProvider(request: CreateDnsProviderRequest): DnsProvider {
  const { type, nameServers } = request.provider;
  const zone = hostNameOf(request.provider.zone.slice(0, 1024));
  const ttlSeconds = request.provider.ttlSeconds || DEFAULT_TTL_SECONDS;
  demand(
    zone !== undefined && !zone.startsWith('*') && !isAddressHost(zone),
    '--zone must be a domain such as example.com',
  );
  demand(
    ttlSeconds <= DNS_LIMITS.ttlSeconds,
    `--ttl is limited to ${DNS_LIMITS.ttlSeconds} seconds`,
  );
  demand(
    type !== 'cloudflare' || ttlSeconds >= 30,
    'Cloudflare needs a --ttl of at least 60s, or 30s in Enterprise zones',
  );
  demand(
    request.credential.length <= DNS_LIMITS.credentialLength,
    `its credential is limited to ${DNS_LIMITS.credentialLength} characters`,
  );
  demand(
    nameServers.length <= DNS_LIMITS.nameServers &&
      nameServers.every((each) => isIP(serverOf(each)?.host ?? '') !== 0),
    `--name-server must be IP or IP:PORT, at most ${DNS_LIMITS.nameServers} times`,
  );
  return DnsProvider.create({ zone, type, ttlSeconds, nameServers, ...settingsOfType(request) });
}
