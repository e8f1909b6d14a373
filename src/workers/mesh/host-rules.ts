/** This node's nftables rules for restarts (MSH16) and for the tunnel ports (MSH19). */
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import type { Sender } from '../../shared/lanes/lane.ts';
import type { MeshStop, MeshThreadData } from '../../shared/lanes/mesh.ts';
import type { Endpoint } from '../../shared/host/peers/core/restart-rules.ts';
import type { Nftables } from '../../shared/host/nftables.ts';
import type { PublishedPorts } from './published-ports.ts';
import { RestartHold } from '../../shared/host/peers/restart-hold.ts';
import { TunnelGuard } from './tunnel-guard.ts';

const DNS_PORT = 53;
const NO_HOLD =
  'cannot write nftables rules; published ports and DNS will refuse requests while this node restarts';
const NO_GUARD =
  "cannot write nftables rules; this host's containers can reach the tunnel ports of all nodes";

export type HostRulesOptions = {
  readonly data: MeshThreadData;
  readonly nftables: Nftables;
  readonly ports: PublishedPorts;
  /** The networks on which this node has tasks. */
  readonly networks: () => ReadonlySet<string>;
  readonly lane: Sender<LogMessage>;
};

export class HostRules {
  readonly #options: HostRulesOptions;
  /** By network: where the DNS server listens; empty if it does not. */
  readonly #gateways = new Map<string, string>();
  #hold: RestartHold | undefined;
  #guard: TunnelGuard | undefined;

  constructor(options: HostRulesOptions) {
    this.#options = options;
  }

  /** Tables are named after the node. Later calls do nothing. */
  start(nodeId: string): void {
    const { data, nftables, ports, networks } = this.#options;
    if (data.runsContainers === true) {
      this.#guard ??= new TunnelGuard(nftables, nodeId, (problem) => this.#warn(NO_GUARD, problem));
    }
    if (data.holdsOnRestart !== true) return;
    this.#hold ??= new RestartHold({
      nftables,
      nodeId,
      endpoints: () => [...ports.endpoints, ...this.#dnsEndpoints()],
      isComplete: () => ports.isSettled && networks().isSubsetOf(this.#gateways),
      onProblem: (problem) => this.#warn(NO_HOLD, problem),
    });
  }

  portsChanged(): void {
    this.#hold?.update();
  }

  /** Resolves when the bridge's containers may start. */
  async bridge(networkId: string, gateway: string): Promise<void> {
    this.#gateways.set(networkId, gateway);
    this.#hold?.update();
    await this.#guard?.update();
  }

  /** Resolves with whether the kernel now drops new connections to published ports. */
  async beforeRestart(): Promise<boolean> {
    return (await this.#hold?.beforeClose()) ?? false;
  }

  /** Without a reason the node has failed, and its supervisor will start it again. */
  async close(reason: MeshStop | undefined): Promise<void> {
    const isBackSoon = reason === undefined || reason === 'restart';
    await (isBackSoon ? this.#hold?.keep() : this.#hold?.remove());
    await this.#guard?.close(reason === 'leave');
  }

  #dnsEndpoints(): readonly Endpoint[] {
    const used = this.#options.networks();
    for (const id of this.#gateways.keys()) if (!used.has(id)) this.#gateways.delete(id);
    return [...this.#gateways.values()]
      .filter((address) => address !== '')
      .flatMap((address): Endpoint[] => [
        { protocol: 'udp', address, port: DNS_PORT },
        { protocol: 'tcp', address, port: DNS_PORT },
      ]);
  }

  #warn(text: string, reason: string): void {
    this.#options.lane.send(logMessage('warn', text, { reason }));
  }
}
