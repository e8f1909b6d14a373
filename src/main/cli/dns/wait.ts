/** What commands wait for at the DNS provider. */
import { poll } from '../../../shared/client/poll.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { Code, RpcError, unless } from '../../../shared/rpc/errors.ts';
import { type DnsHost, WithdrawDnsNodeResponse } from '../../../shared/wire/gen/dns.ts';
import { CommandError } from '../command-error.ts';
import { singleLine } from '../terminal/terminal-text.ts';
import type { Terminal } from '../terminal/terminal.ts';

const SETTLE_MS = 45_000;
/** A forced removal may be urgent. */
const REMOVAL_MS = 10_000;

type Client = Pick<Cluster, 'dns' | 'clock'>;

const causeOf = ({ status, error }: DnsHost): string =>
  singleLine(error) ||
  (status === 'unused'
    ? 'no route manages it; see "skein dns rm"'
    : 'the update has not finished; see "skein dns ls"');

/** Waits for the first attempt at each host, and describes those whose records are not as they should be. */
export async function recordFailures(
  cluster: Client,
  names: readonly string[],
  detach = false,
): Promise<string[]> {
  if (names.length === 0) return [];
  const read = async (): Promise<DnsHost[]> =>
    (await cluster.dns.ListHosts({})).hosts.filter(({ host }) => names.includes(host));
  const hosts = await unless(
    Code.UNIMPLEMENTED,
    poll(cluster, detach ? 0 : SETTLE_MS, read, (all) =>
      all.every(({ status }) => status !== 'pending'),
    ),
  );
  if (hosts === undefined) return ['cannot check the DNS records: the leader is a Docker Engine'];
  return hosts
    .filter(({ status, error }) => error !== '' || (status === 'pending' && !detach))
    .map((each) => `cannot update the DNS records of ${each.host}: ${causeOf(each)}`);
}

const withdraw = async ({ dns }: Client, nodeId: string): Promise<WithdrawDnsNodeResponse> =>
  (await unless(Code.UNIMPLEMENTED, dns.WithdrawNode({ nodeId }))) ??
  WithdrawDnsNodeResponse.create();

const isSettled = ({ hosts }: WithdrawDnsNodeResponse): boolean =>
  hosts.every(({ status }) => status !== 'ok' && status !== 'pending');

const stillPoints = (host: DnsHost): string =>
  `${host.host} still points to the node: ${causeOf(host)}`;

/** Takes a node out of the records before its removal (DNS8). Returns lines for standard error. */
export async function withdrawBeforeRemoval(cluster: Client, nodeId: string): Promise<string> {
  try {
    const { hosts } = await poll(cluster, REMOVAL_MS, () => withdraw(cluster, nodeId), isSettled);
    return hosts.map((host) => `Warning: ${stillPoints(host)}\n`).join('');
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return `Warning: cannot check the DNS records: ${singleLine(error.message)}\n`;
  }
}

/**
 * Waits until a drained node is out of the records and of the resolvers' caches (DNS8).
 * @param watch repeats a check within the command's timeout
 */
export async function drainRecords(
  cluster: Client,
  nodeId: string,
  { terminal, quiet }: { readonly terminal: Pick<Terminal, 'err'>; readonly quiet: boolean },
  watch: { until(check: () => Promise<boolean>): Promise<void> },
): Promise<CommandError[]> {
  let last = WithdrawDnsNodeResponse.create();
  await watch.until(async () => isSettled((last = await withdraw(cluster, nodeId))));
  const { failed = [], kept = [] } = Object.groupBy(last.hosts, ({ status }) =>
    status === 'failing' || status === 'conflict' ? 'failed' : 'kept',
  );
  for (const host of kept) terminal.err(`Warning: ${stillPoints(host)}\n`);
  if (failed.length === 0 && last.cachedMs > 0) {
    if (!quiet)
      terminal.err(
        `Waiting ${Math.ceil(last.cachedMs / 1000)} s for cached DNS records to expire\n`,
      );
    const endMs = cluster.clock.nowMs() + last.cachedMs;
    await watch.until(async () => cluster.clock.nowMs() >= endMs);
  }
  return failed.map((host) => new CommandError(stillPoints(host)));
}
