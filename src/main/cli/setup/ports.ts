/** Tests TCP and UDP ports from one host to another. Skein need not be installed on either. */
import { randomBytes } from 'node:crypto';
import { probeTcp as dial } from '../../../shared/host/tcp-probe.ts';

/** A lost packet is sent twice more in this time. */
const TIMEOUT_SECONDS = 4;
/** After this time a host removes the counters of a command that was interrupted. */
const COUNTER_SECONDS = 120;

/** Runs a script on a host, and returns its output. `action` completes "cannot ...". @throws ClientError */
export type Shell = (script: string, action: string) => Promise<string>;
export type Endpoint = { readonly host: string; readonly port: number };

/** `refused`: nothing listens, or a firewall answers in the same way. `unreachable`: the answer was an ICMP error. */
const TCP_OUTCOMES = [
  'open',
  'refused',
  'unrouted',
  'unreachable',
  'unresolved',
  'silent',
] as const;
export type TcpOutcome = (typeof TCP_OUTCOMES)[number] | 'untested';

/** Undefined for text that is not `HOST:PORT`. Nodes report their own addresses, and these go into scripts. */
export function endpointOf(text: string): Endpoint | undefined {
  const [, name, ipv6, port] = /^(?:(\w[\w.-]*)|\[([\da-f:.]+)\]):(\d{1,5})$/i.exec(text) ?? [];
  const host = name ?? ipv6;
  return host === undefined ? undefined : { host, port: Number(port) };
}

export async function probeTcp(from: Shell, { host, port }: Endpoint): Promise<TcpOutcome> {
  const script = `set +e
said=$(timeout ${TIMEOUT_SECONDS} bash -c ': </dev/tcp/${host}/${port}' 2>&1)
case $?:$said in
  0:*) echo open;; 12[67]:*) ;; 124:*) echo silent;; *refused*) echo refused;;
  *'Network is unreachable'*) echo unrouted;; *'not known'*|*resolution*) echo unresolved;;
  *) echo unreachable;;
esac`;
  const output = (await from(script, 'test a port')).trim();
  return TCP_OUTCOMES.find((outcome) => outcome === output) ?? 'untested';
}

/** Uses no shell, because macOS has no `timeout`. */
export const isOpenFromHere = async (endpoint: Endpoint): Promise<boolean> =>
  (await dial(endpoint, TIMEOUT_SECONDS * 1000)) === 'open';

/** Where a datagram can be lost, each with the hook that follows it. Skein's own filter has priority -10. */
const UDP_STAGES = [
  ['network', 'prerouting priority -450'],
  ['routing', 'input priority -11'],
  ['senders', 'input priority -9'],
  ['firewall', 'input priority 1000'],
] as const;
export type UdpOutcome = (typeof UDP_STAGES)[number][0] | 'open';

/**
 * The tunnels never answer a test, and the kernel may already hold their ports. So the receiver counts datagrams
 * with a random content in an nftables table, which decides nothing. Returns an outcome for each port.
 */
export async function probeUdp(
  from: Shell,
  to: Shell,
  ip: string,
  ports: readonly number[],
): Promise<ReadonlyMap<number, UdpOutcome>> {
  const mark = randomBytes(4).toString('hex');
  const table = `inet skein_probe_${mark}`;
  const chains = UDP_STAGES.flatMap(([stage, hook]) => [
    `chain after_${stage} { type filter hook ${hook};`,
    ...ports.map(
      (port) => `udp dport ${port} @th,64,32 0x${mark} counter comment "${stage} ${port}"`,
    ),
    '}',
  ]);
  await to(
    `echo 'table ${table} {\n${chains.join('\n')}\n}' | nft -f -
(sleep ${COUNTER_SECONDS}; nft delete table ${table}) </dev/null >/dev/null 2>&1 &`,
    'count datagrams',
  );
  // A datagram that the sender's own firewall refuses counts as lost. bash would split one at a line break.
  await from(
    `bash -c 'for pause in 0.1 0.3 0.3; do
  for port in ${ports.join(' ')}; do env printf "${mark.replaceAll(/../g, String.raw`\x$&`)}" >/dev/udp/${ip}/$port; done
  sleep $pause
done'`,
    'send datagrams',
  );
  const counters = await to(
    `nft list table ${table}; nft delete table ${table}`,
    'count datagrams',
  );
  const outcomeOf = (port: number): UdpOutcome =>
    UDP_STAGES.find(
      ([stage]) => !new RegExp(`packets [1-9].* comment "${stage} ${port}"`).test(counters),
    )?.[0] ?? 'open';
  return new Map(ports.map((port) => [port, outcomeOf(port)]));
}
