/**
 * Checks the ports between this node and others. VXLAN and WireGuard answer no probe, so their UDP ports are
 * checked by connecting to remote containers through this host's tunnels: a refusal proves both directions.
 */
import { runSync } from '../../../shared/host/run.ts';
import {
  DISCARD_PORT,
  isAnswer,
  type ProbeResult,
  type ProbeTarget,
  probeTcp,
} from '../../../shared/host/tcp-probe.ts';
import { COMPANION } from '../../../shared/model/nodes/companion.ts';
import {
  addressOfMac,
  TUNNEL_PORT,
  TUNNEL_PREFIX,
  WIREGUARD_PORT,
} from '../../../shared/model/networks/tunnels.ts';
import { good, type Seen, weak } from './checks.ts';

/** A lost packet is sent twice more in this time. */
const PROBE_TIMEOUT_MS = 4000;
const PROBES_AT_ONCE = 100;
/** Containers that are tried on each host; some of them may not have started yet. */
const CONTAINERS_MAX = 8;

export type Endpoint = { readonly host: string; readonly port: number };

export type Probes = {
  /** The output of a command; empty if it fails. */
  readonly output: (command: string, ...args: readonly string[]) => string;
  readonly dial: (target: ProbeTarget) => Promise<ProbeResult>;
};

export const realProbes: Probes = {
  output: (command, ...args) => {
    const output = runSync(command, args, { timeoutMs: 30_000 });
    return typeof output === 'string' ? output : '';
  },
  dial: (target) => probeTcp(target, PROBE_TIMEOUT_MS),
};

/** A UDP port of another host, and containers behind it. */
type Path = Endpoint & { readonly containers: ProbeTarget[] };

function tunnelPaths({ output }: Probes): readonly Path[] {
  const links = output('ip', '-o', 'link').split('\n');
  const addresses = output('ip', '-o', '-4', 'address');
  const paths = new Map<string, Path>();
  for (const line of links) {
    const [, device = '', bridge] = /^\d+: ([^:@]+).* master (\S+)/.exec(line) ?? [];
    if (!device.startsWith(TUNNEL_PREFIX)) continue;
    // Every host has the same gateway address. This host's own address is the one behind the bridge's MAC.
    const mac = /link\/ether (\S+)/.exec(links.find((link) => link.includes(` ${bridge}: `)) ?? '');
    const localAddress = addressOfMac(mac?.[1] ?? '');
    const canProbe = addresses.includes(` inet ${localAddress}/32 `);
    const port = line.includes(' link-netns') ? WIREGUARD_PORT : TUNNEL_PORT;
    const entries = output('bridge', 'fdb', 'show', 'dev', device);
    for (const [, remoteMac = '', host = ''] of entries.matchAll(/^(\S+) dst (\S+) /gm)) {
      const { containers } = paths.getOrInsert(`${host}:${port}`, { host, port, containers: [] });
      if (!canProbe || containers.length === CONTAINERS_MAX) continue;
      containers.push({ host: addressOfMac(remoteMac), port: DISCARD_PORT, localAddress });
    }
  }
  return [...paths.values()];
}

/** Resolves as soon as one target gives an outcome that counts as an answer. */
async function answers(outcomes: readonly Promise<boolean>[]): Promise<boolean> {
  const { promise: first, resolve } = Promise.withResolvers<boolean>();
  const all = Promise.all(outcomes.map(async (outcome) => (await outcome) && resolve(true)));
  return Promise.race([first, all.then(() => false)]);
}

/** @param meshes the TCP endpoints of the other nodes; without them, those of the hosts that tunnels lead to */
export async function nodePorts(
  meshes: readonly Endpoint[] | undefined,
  probes: Probes = realProbes,
): Promise<Seen> {
  const paths = tunnelPaths(probes);
  const hosts = [...new Set(paths.map(({ host }) => host))];
  const checks = [
    ...(meshes ?? hosts.map((host) => ({ host, port: TUNNEL_PORT }))).map((endpoint) => ({
      name: `TCP ${endpoint.port}`,
      host: endpoint.host,
      isOpen: async () => (await probes.dial(endpoint)) === 'open',
    })),
    ...paths
      .filter(({ containers }) => containers.length > 0)
      .map(({ host, port, containers }) => ({
        name: `UDP ${port}`,
        host,
        isOpen: () =>
          answers(containers.map(async (target) => isAnswer(await probes.dial(target)))),
      })),
  ];
  const closed: typeof checks = [];
  for (let from = 0; from < checks.length; from += PROBES_AT_ONCE) {
    const batch = checks.slice(from, from + PROBES_AT_ONCE);
    const results = await Promise.all(batch.map(({ isOpen }) => isOpen()));
    closed.push(...batch.filter((_, at) => results[at] === false));
  }
  if (closed.length > 0) {
    const ofCompanions = closed.some(({ name }) => name === `TCP ${COMPANION.meshPort}`)
      ? `; without a companion's TCP ${COMPANION.meshPort}, connections use the engine's own published port`
      : '';
    return weak(
      `unreachable: ${listed(closed)}`,
      `if the node is up, open the port on both hosts (published ports use TCP ${TUNNEL_PORT}, overlay networks ` +
        `UDP ${TUNNEL_PORT}, encrypted ones UDP ${WIREGUARD_PORT})${ofCompanions}`,
    );
  }
  const tested = new Set(checks.map(({ name }) => name));
  if (tested.size === 0) return good('not tested: this host knows no other node');
  const untested = [TUNNEL_PORT, WIREGUARD_PORT]
    .map((port) => `UDP ${port}`)
    .filter((name) => !tested.has(name));
  const rest = untested.length === 0 ? '' : `; not tested: ${untested.join(', ')}`;
  return good(`open: ${[...tested].toSorted().join(', ')}${rest}`);
}

const listed = (checks: readonly { readonly name: string; readonly host: string }[]): string =>
  [...Map.groupBy(checks, ({ name }) => name)]
    .map(([name, group]) => `${name} on ${group.map(({ host }) => host).join(', ')}`)
    .join('; ');
