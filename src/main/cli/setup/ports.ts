/** Tests TCP ports from one host to others. It needs only bash there, so it works before Skein is installed. */
import { hasClientCode } from '../../../shared/client/errors.ts';
import { run } from '../../../shared/host/run.ts';
import type { SshAddress } from '../../ssh/address.ts';
import { runScript } from '../../ssh/script.ts';

/** A lost packet is sent twice more in this time. */
const TIMEOUT_SECONDS = 4;
/** Each one is a process on the host. */
export const ENDPOINTS_MAX = 50;

export type Endpoint = { readonly host: string; readonly port: number };
/** `refused`: nothing listens, or a firewall answers in the same way. */
export type Outcome = 'open' | 'refused' | 'blocked' | 'untested';
export type Probe = Endpoint & { readonly outcome: Outcome };

/** Undefined for text that is not `HOST:PORT`. Nodes report their own addresses, and these go into scripts. */
export function endpointOf(text: string): Endpoint | undefined {
  const [, name, ipv6, port] = /^(?:(\w[\w.-]*)|\[([\da-f:.]+)\]):(\d{1,5})$/i.exec(text) ?? [];
  const host = name ?? ipv6;
  return host === undefined ? undefined : { host, port: Number(port) };
}

const script = (endpoints: readonly Endpoint[]): string => `set +e
try() {
  said=$(LC_ALL=C timeout ${TIMEOUT_SECONDS} bash -c ': </dev/tcp/$0/$1' "$2" "$3" 2>&1)
  case $?:$said in 0:*) o=open;; 12[67]:*) o=untested;; *refused*) o=refused;; *) o=blocked;; esac
  echo "$1=$o"
}
${endpoints.map(({ host, port }, at) => `try ${at} ${host} ${port} &`).join('\n')}
wait`;

async function outputOf(from: SshAddress | undefined, text: string): Promise<string> {
  if (from === undefined) return run('/bin/sh', ['-c', text], { timeoutMs: 60_000 });
  try {
    return await runScript(from, text, { action: 'test ports', asRoot: false });
  } catch (error) {
    // A key that is restricted to dial-stdio runs no script; the ports are then reported as untested.
    if (hasClientCode(error, 'failed')) return '';
    throw error;
  }
}

/** @param from undefined for this host */
export async function probePorts(
  from: SshAddress | undefined,
  endpoints: readonly Endpoint[],
): Promise<readonly Probe[]> {
  if (endpoints.length === 0) return [];
  const lines = (await outputOf(from, script(endpoints))).split('\n');
  const outcomes = ['open', 'refused', 'blocked'] as const;
  return endpoints.map((endpoint, at) => ({
    ...endpoint,
    outcome: outcomes.find((outcome) => lines.includes(`${at}=${outcome}`)) ?? 'untested',
  }));
}

const WORDS = {
  open: 'is open',
  refused: 'refuses connections',
  blocked: 'is blocked',
  untested: 'could not be tested',
};

export const probeLine = (from: string, { host, port, outcome }: Probe): string =>
  `TCP ${port} from ${from} to ${host} ${WORDS[outcome]}`;
