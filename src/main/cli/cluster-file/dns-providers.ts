/** `dns_providers`, by zone. */
import { DNS_PROVIDER_TYPES, TSIG_ALGORITHMS } from '../../../shared/model/routes/dns.ts';
import { hostNameOf } from '../../../shared/model/routes/route-syntax.ts';
import { keys, text, word } from '../../../shared/stack/source/shapes.ts';
import type { DnsProvider } from '../../../shared/wire/gen/dns.ts';
import { checkedProvider, DEFAULT_TTL_SECONDS } from '../../network/dns/settings.ts';
import { checkFlags, createProvider, providerRequest } from '../dns/provider-flags.ts';
import { type Fields, namedObjects, sortedSet, words } from './named-objects.ts';
import { placeholder, readSecret, reference } from './secrets.ts';

const KEYS = keys(
  {
    type: word(...DNS_PROVIDER_TYPES),
    ttl: text('a duration'),
    token: reference,
    api_url: text(),
    server: text(),
    key: reference,
    key_name: text(),
    key_algorithm: word(...TSIG_ALGORITHMS),
    program: text(),
    name_server: words,
  },
  ['type'],
);

const fieldsOf = (provider: DnsProvider): Fields => ({
  type: provider.type,
  ttl: provider.ttlSeconds === DEFAULT_TTL_SECONDS ? '' : `${provider.ttlSeconds}s`,
  [provider.type === 'cloudflare' ? 'api_url' : 'server']: provider.server,
  key_name: provider.keyName,
  key_algorithm: provider.keyAlgorithm,
  program: provider.program,
  name_server: sortedSet(provider.nameServers),
});

/** Lets the other settings be checked without the secret. A key's file may also hold its name and algorithm. */
const exampleSecret = (type: string, stored: DnsProvider | undefined): string =>
  type === 'rfc2136' ? `${stored?.keyAlgorithm ?? ''}:${stored?.keyName || 'key'}:AAAA` : 'token';

export const dnsProviders = namedObjects({
  noun: 'DNS provider',
  keys: KEYS,
  removal: ['dns', 'provider', 'rm'],
  normalName: hostNameOf,
  list: async ({ dns }) => (await dns.ListProviders({})).providers,
  nameOf: ({ zone }) => zone,
  fieldsOf,
  exported: ({ zone, type }, fields) => {
    const key = type === 'rfc2136' ? 'key' : 'token';
    return { ...fields, [key]: placeholder('dns', zone, key) };
  },
  draft: async (wanted, stored) => {
    const { type = '', token, key } = wanted;
    const flags = {
      zone: wanted.name,
      ttl: wanted.ttl ?? String(DEFAULT_TTL_SECONDS),
      server: wanted.server,
      program: wanted.program,
      'api-url': wanted.api_url,
      'key-name': wanted.key_name,
      'key-algorithm': wanted.key_algorithm,
      'name-server': wanted.name_server,
    };
    checkFlags(type, { ...flags, 'token-file': token, 'key-file': key });
    const source = key ?? token;
    const secret = source && (await readSecret(source));
    const content = secret ? (secret.text?.trim() ?? exampleSecret(type, stored)) : '';
    const request = providerRequest(type, flags, content);
    return {
      fields: fieldsOf(checkedProvider(request)),
      secrets: [secret],
      resend: secret?.key,
      // The leader tries a provider by writing a TXT record, even in a restored cluster.
      whyNotCompared: stored?.held ? 'it is not sent before "skein dns resume"' : undefined,
      danger: stored && !secret ? 'a token that the provider has is removed' : undefined,
      run: async ({ cluster, err }) => {
        await createProvider(cluster, request, err);
      },
    };
  },
});
