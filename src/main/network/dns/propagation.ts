/** Waits until a zone's name servers have a TXT record: a failed validation counts against the authority's rate limit. */
import { Resolver } from 'node:dns/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { codeOf } from '../../../shared/kit/why.ts';
import type { DnsProvider } from '../../../shared/wire/gen/dns.ts';

const QUERY = { timeout: 2000, tries: 1 };
const POLL = { firstMs: 250, maxMs: 5000 };
const WAIT_MS = {
  limit: 300_000,
  /** If no server can be asked, as behind a firewall. */
  unchecked: 60_000,
  /** One anycast address is many servers, and the authority asks others than the leader does. */
  anycast: 10_000,
};

async function fulfilled(lookups: readonly Promise<string[]>[]): Promise<string[]> {
  return (await Promise.allSettled(lookups)).flatMap((each) =>
    each.status === 'fulfilled' ? each.value : [],
  );
}

/** The addresses that can be found. */
export async function nameServersOf(zone: string, resolver: Resolver): Promise<string[]> {
  const names = await fulfilled([resolver.resolveNs(zone)]);
  return fulfilled(names.flatMap((name) => [resolver.resolve4(name), resolver.resolve6(name)]));
}

/** Undefined if the server gives no answer. */
async function hasRecord(
  server: string,
  name: string,
  value: string,
): Promise<boolean | undefined> {
  const resolver = new Resolver(QUERY);
  resolver.setServers([server]);
  try {
    return (await resolver.resolveTxt(name)).some((parts) => parts.join('') === value);
  } catch (error) {
    return codeOf(error) === 'ENOTFOUND' || codeOf(error) === 'ENODATA' ? false : undefined;
  }
}

/** @throws if a server still answers without the record at the limit */
export async function propagated(
  { zone, nameServers }: DnsProvider,
  name: string,
  value: string,
  signal: AbortSignal,
): Promise<void> {
  const servers =
    nameServers.length > 0 ? nameServers : await nameServersOf(zone, new Resolver(QUERY));
  const startMs = performance.now();
  for (let polls = 0; ; polls += 1) {
    const answers = await Promise.all(servers.map((server) => hasRecord(server, name, value)));
    const waitedMs = performance.now() - startMs;
    const behind = servers[answers.indexOf(false)];
    if (behind === undefined && (answers.includes(true) || waitedMs >= WAIT_MS.unchecked)) break;
    if (waitedMs >= WAIT_MS.limit)
      throw new Error(
        `name server ${behind} does not have it after ${WAIT_MS.limit / 60_000} minutes; if that is not a public server of the zone, set the provider's --name-server`,
      );
    await sleep(backoffMs(POLL, polls), undefined, { signal });
  }
  if (nameServers.length === 0) await sleep(WAIT_MS.anycast, undefined, { signal });
}
