/** What clients and managers share about DNS providers. */
export const DNS_PROVIDER_TYPES = ['cloudflare', 'rfc2136', 'command'] as const;
export const TSIG_ALGORITHMS = ['hmac-sha256', 'hmac-sha384', 'hmac-sha512'] as const;

export const DNS_LIMITS = {
  providers: 100,
  nameServers: 10,
  credentialLength: 4096,
  ttlSeconds: 3600,
  /** Of each family, so that an answer usually fits in 512 bytes. */
  addresses: 12,
} as const;
