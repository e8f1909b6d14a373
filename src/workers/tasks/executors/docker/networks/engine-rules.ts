/** Finds out whether a firewall reload has deleted Docker Engine's own rules, which only its restart restores (rule DOC90). */
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { NETWORK_LABEL } from '../../../../../shared/host/docker/network-settings.ts';
import { bridgeInterface, hasInterface } from '../../../../../shared/host/docker/reach.ts';
import { run, RunError } from '../../../../../shared/host/run.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import { engineWritesRules } from './engine-process.ts';

/** Rules are briefly missing while a bridge is removed, or while the engine follows a reload of firewalld. */
const CONFIRM_MS = 1000;
/** Half the time after which a missing description counts as an outage of the engine. A later result waits for the next one. */
const WAIT_MS = 5000;

/** The engine may use another variant of iptables than the host's default, or native nftables. */
const LISTINGS = [
  'iptables-save',
  'iptables-legacy-save',
  'iptables-nft-save',
  'nft --terse list ruleset ip',
];

type EngineBridge = { readonly device: string; readonly isMasqueraded: boolean };

export type RulesHost = {
  readonly bridges: () => Promise<readonly EngineBridge[]>;
  readonly writesRules: () => Promise<boolean>;
  /** The engine turns IP forwarding on at its start, and a reload of sysctl settings may turn it off. */
  readonly forwards: () => Promise<boolean>;
  /** Resolves with a command's output, or with undefined if it is not installed. */
  readonly list: (command: string) => Promise<string | undefined>;
  readonly pause: () => Promise<void>;
};

/** The table of Docker 29's nftables backend. After a flush, the next container brings back only a part of it. */
const NATIVE_TABLE = /^table ip docker-bridges \{$(.*?)^\}/ms;

function hasNativeRules(table: string, bridges: readonly EngineBridge[]): boolean {
  const chains = new Map(
    [...table.matchAll(/^\tchain (\S+) \{$(.*?)^\t\}/gms)].map(([, name, body = '']) => [
      name,
      body,
    ]),
  );
  const hasRule = (name: string): boolean => /\S/.test(chains.get(name) ?? '');
  const isHooked = (hook: string): boolean =>
    chains.values().some((body) => body.includes(` hook ${hook} `) && body.includes(' vmap @'));
  return (
    isHooked('forward') &&
    isHooked('postrouting') &&
    bridges.every(
      ({ device, isMasqueraded }) =>
        hasRule(`filter-forward-in__${device}`) &&
        (!isMasqueraded || hasRule(`nat-postrouting-out__${device}`)),
    )
  );
}

/** Checks only what Docker 20.10 to 29 have in common. */
function hasRules(listing: string, bridges: readonly EngineBridge[]): boolean {
  const native = NATIVE_TABLE.exec(listing)?.[1];
  if (native !== undefined) return hasNativeRules(native, bridges);
  // iptables cannot print a table with native rules, so nothing is known to be missing.
  if (/^# Table .(?:filter|nat)' is incompatible/m.test(listing)) return true;
  const [filter = '', nat = ''] = ['filter', 'nat'].map((name) =>
    listing.split(/^\*/m).find((table) => table.startsWith(`${name}\n`)),
  );
  return (
    // Jumps between the engine's own chains survive a flush of FORWARD.
    /^-A (?!DOCKER).* -j DOCKER/m.test(filter) &&
    // Docker 28 and later have this chain.
    (!/^:DOCKER-FORWARD /m.test(filter) ||
      (/ -j DOCKER-FORWARD$/m.test(filter) && /^-A DOCKER-FORWARD /m.test(filter))) &&
    /^:DOCKER /m.test(nat) &&
    bridges.every(
      ({ device, isMasqueraded }) =>
        filter.includes(` -i ${device} `) && (!isMasqueraded || nat.includes(` ! -o ${device} `)),
    )
  );
}

/** The default bridge and Skein's, if they are in this network namespace. */
async function bridgesOf(docker: Docker): Promise<readonly EngineBridge[]> {
  const networks = await call(() => docker.listNetworks({ filters: { driver: ['bridge'] } }));
  return networks
    .filter(({ Name, Labels }) => Name === 'bridge' || Labels?.[NETWORK_LABEL] !== undefined)
    .map((network) => {
      const option = (name: string): string =>
        network.Options?.[`com.docker.network.bridge.${name}`] ?? '';
      const isRouted =
        /^[0f]/i.test(option('enable_ip_masquerade')) || option('gateway_mode_ipv4') === 'routed';
      return { device: bridgeInterface(network), isMasqueraded: !network.Internal && !isRouted };
    })
    .filter(({ device }) => hasInterface(device));
}

export const rulesHostOf = (docker: Docker): RulesHost => ({
  bridges: () => bridgesOf(docker),
  writesRules: engineWritesRules,
  forwards: async () => (await readFile('/proc/sys/net/ipv4/ip_forward', 'utf8')).trim() !== '0',
  pause: () => sleep(CONFIRM_MS),
  async list(command) {
    const [program = '', ...words] = command.split(' ');
    try {
      return await run(program, words, { timeoutMs: 30_000 });
    } catch (error) {
      if (error instanceof RunError && error.failure === 'missing') return undefined;
      throw error;
    }
  },
});

export class EngineRules {
  readonly #host: RulesHost;
  readonly #onProblem: (problem: string) => void;
  /** The command that showed the rules last. While they are there, no other one runs. */
  #shownBy: readonly string[] = [];
  #checking: Promise<void> | undefined;
  #isSuspected = true;
  #areLost = false;
  #problem = '';

  constructor(host: RulesHost, onProblem: (problem: string) => void) {
    this.#host = host;
    this.#onProblem = onProblem;
  }

  /** Makes the next `areLost` check, even if the engine has no containers. */
  suspect(): void {
    this.#isSuspected = true;
  }

  /** If the check is slow or fails, resolves with the previous result. */
  async areLost(hasContainers: boolean): Promise<boolean> {
    if (!hasContainers && !this.#isSuspected && !this.#areLost) return false;
    this.#checking ??= this.#check().finally(() => (this.#checking = undefined));
    await Promise.race([this.#checking, sleep(WAIT_MS, undefined, { ref: false })]);
    return this.#areLost;
  }

  async #check(): Promise<void> {
    try {
      let areMissing = await this.#areMissing();
      if (areMissing && !this.#areLost) {
        await this.#host.pause();
        areMissing = await this.#areMissing();
      }
      this.#areLost = areMissing;
      this.#isSuspected = false;
      this.#problem = '';
    } catch (error) {
      if (whyOf(error) !== this.#problem) this.#onProblem(whyOf(error));
      this.#problem = whyOf(error);
    }
  }

  async #areMissing(): Promise<boolean> {
    const bridges = await this.#host.bridges();
    if (bridges.length === 0 || !(await this.#host.writesRules())) return false;
    if (!(await this.#host.forwards())) return true;
    let isListed = this.#shownBy.length > 0;
    for (const command of new Set([...this.#shownBy, ...LISTINGS])) {
      const listing = await this.#host.list(command);
      if (listing === undefined) continue;
      if (hasRules(listing, bridges)) {
        this.#shownBy = [command];
        return false;
      }
      // An engine can bring its own iptables to a host that has only nft.
      isListed ||= command.startsWith('iptables') || NATIVE_TABLE.test(listing);
    }
    return isListed;
  }
}
