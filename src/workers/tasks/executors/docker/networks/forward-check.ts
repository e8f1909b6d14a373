/** Finds out whether the host's firewall drops the traffic between the containers of a network (DOC170). */
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { NETWORK_LABEL } from '../../../../../shared/host/docker/network-settings.ts';
import { bridgeInterface, hasInterface } from '../../../../../shared/host/docker/reach.ts';
import { hasLegacyTable } from '../../../../../shared/host/firewall-changes.ts';
import { KernelTables } from '../../../../../shared/host/netlink.ts';
import type { ExecutorLog } from '../../../../../shared/host/tasks/output.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import { FACTS } from '../../../../../shared/model/nodes/facts.ts';
import type { PluginDescription } from '../../../../../shared/wire/gen/types.ts';
import { areCutApart, type BridgeMember } from './bridge-probe.ts';
import { forwardChains } from './firewall-nftables.ts';

/** A later result waits for the node's next description. */
const WAIT_MS = 3000;
const kernel = new KernelTables();

export class ForwardCheck {
  readonly #docker: Docker;
  readonly #log: ExecutorLog;
  #plugins: readonly PluginDescription[] = [];
  /** The state of the rules and containers in which the last check found nothing. */
  #passed: string | undefined;
  #isChecking = false;
  #hasLogged = false;

  constructor(docker: Docker, log: ExecutorLog) {
    this.#docker = docker;
    this.#log = log;
  }

  /** For the node's description. If the check is slow or fails, resolves with the previous result. */
  async plugins(runningContainers: number): Promise<readonly PluginDescription[]> {
    if (runningContainers < 2 || process.getuid?.() !== 0) return [];
    if (this.#isChecking) return this.#plugins;
    this.#isChecking = true;
    const checked = this.#check(runningContainers)
      .catch((error: unknown) => this.#logOnce(error))
      .finally(() => (this.#isChecking = false));
    await Promise.race([checked, sleep(WAIT_MS, undefined, { ref: false })]);
    return this.#plugins;
  }

  async #check(runningContainers: number): Promise<void> {
    const state = `${kernel.generation()} ${runningContainers}`;
    if (state === this.#passed && !hasLegacyTable('ip')) return;
    const filters = { label: [NETWORK_LABEL] };
    const networks = await call(() => this.#docker.listNetworks({ filters }));
    const verdicts = networks
      .filter((network) => hasInterface(bridgeInterface(network)))
      .map(({ Id }) => this.#isCut(Id).catch((error: unknown) => this.#logOnce(error)));
    const isCut = (await Promise.all(verdicts)).includes(true);
    this.#passed = isCut ? undefined : state;
    this.#plugins = isCut
      ? [{ type: FACTS.forwardBlocked, name: [...(await forwardChains()), 'iptables'].join(',') }]
      : [];
  }

  async #isCut(networkId: string): Promise<boolean> {
    const { Containers } = await call(() => this.#docker.getNetwork(networkId).inspect());
    const [a, b] = Object.entries(Containers ?? {});
    if (a === undefined || b === undefined) return false;
    return areCutApart(await this.#member(...a), await this.#member(...b));
  }

  async #member(id: string, { IPv4Address }: Docker.NetworkContainer): Promise<BridgeMember> {
    const { NetworkSettings } = await call(() => this.#docker.getContainer(id).inspect());
    return { namespace: NetworkSettings.SandboxKey, address: IPv4Address.replace(/\/.*/, '') };
  }

  /** A container that stops during the check is enough to cause an error. */
  #logOnce(error: unknown): void {
    if (!this.#hasLogged)
      this.#log.info({ reason: whyOf(error) }, 'cannot check whether containers reach each other');
    this.#hasLogged = true;
  }
}
