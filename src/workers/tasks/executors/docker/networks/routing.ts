/** Asks the kernel about all of its routing tables. /proc/net/route has only the main one. */
import { RoutingChanges } from '../../../../../shared/host/netlink.ts';
import { run, RunError } from '../../../../../shared/host/run.ts';
import { formatAddress, lastAddress, type Subnet } from '../../../../../shared/model/addresses.ts';
import {
  type HostNetwork,
  LIST_ROUTES,
  listedRoutes,
  routeField,
} from '../../../../../shared/model/networks/host-networks.ts';

const LIMITS = { timeoutMs: 10_000, outputBytesMax: 4 << 20 } as const;
const LOOPBACK = '127.0.0.1';

export type Hop = { readonly device: string; readonly table: string };

export type Routing = {
  readonly routes: () => Promise<readonly HostNetwork[]>;
  /** Where the host sends its packets for each address. One that it cannot reach has no entry. */
  readonly hops: (addresses: readonly string[]) => Promise<ReadonlyMap<string, Hop>>;
};

/** The kernel announces no change of a sysctl setting, or of what it has learned about a path. */
const ANSWER_LIFETIME_MS = 300_000;

const changes = new RoutingChanges();
let known = { answers: new Map<string, string>(), untilMs: 0 };

/** Runs a query of `ip` about routing or interfaces, unless nothing has changed since its last answer (DOC104). */
export async function askIp(
  words: readonly string[],
  input = '',
  timeoutMs: number = LIMITS.timeoutMs,
): Promise<string> {
  const nowMs = performance.now();
  if (changes.take() || nowMs >= known.untilMs)
    known = { answers: new Map(), untilMs: nowMs + ANSWER_LIFETIME_MS };
  const { answers } = known;
  const query = [...words, input].join(' ');
  const answer = answers.get(query) ?? (await run('ip', words, { ...LIMITS, timeoutMs, input }));
  answers.set(query, answer);
  return answer;
}

/** A thread that ends does not close this socket by itself. */
export const stopWatchingRoutes = (): void => changes.close();

export const kernelRouting: Routing = {
  routes: async () => listedRoutes(await askIp(LIST_ROUTES)),
  async hops(addresses) {
    const input = [...addresses, LOOPBACK].map((address) => `route get ${address}\n`).join('');
    const output = await askIp(['-force', '-batch', '-'], input).catch((error: unknown) => {
      // An unreachable address makes `ip` fail. The last answer shows that it has tried them all.
      if (error instanceof RunError && error.stdout.includes(LOOPBACK)) return error.stdout;
      throw error;
    });
    return new Map(
      Array.from(output.matchAll(/^(?:[a-z]+ )?(\S+) .*/gm), ([line, address = '']) => [
        address,
        { device: routeField(line, 'dev') ?? '', table: routeField(line, 'table') ?? 'main' },
      ]),
    );
  },
};

/** An address from the middle of what two overlapping subnets share. Gateways are usually at an end. */
export function sharedAddress(a: Subnet, b: Subnet): string {
  const inner = a.prefix > b.prefix ? a : b;
  return formatAddress({ family: inner.family, value: (inner.base + lastAddress(inner)) / 2n });
}
