/** The mesh thread's names, tunnels and virtual IPs for one network, on a model of the kernel. For tests. */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Nftables } from '../../../shared/host/nftables.ts';
import type { NamedTask } from '../../../shared/model/networks/named-tasks.ts';
import type { NetworkChanges } from '../../../shared/wire/gen/routes.ts';
import type { Kernel } from '../bridge-device.ts';
import { NameTable } from '../core/name-table.ts';
import { Tunnels } from '../tunnels.ts';
import { VirtualIps } from '../virtual-ips.ts';

export const NETWORK_ID = 'net';
const BRIDGE = { networkId: NETWORK_ID, gateway: '', subnet: '', tunnel: 'tun', device: 'br-1' };

const nothing = async (): Promise<void> => undefined;

/** Keeps the state that the commands of `nft`, `bridge` and `ip` describe. */
export class ModelKernel implements Kernel {
  /** The rules of the virtual IPs' chains, and of the chain `waiting`. */
  readonly chains = new Map<string, string>();
  /** The keys of the map `services`. */
  readonly served = new Set<string>();
  readonly forwarding = new Map<string, string>();
  readonly neighbours = new Map<string, string>();
  readonly bridgeAddresses = new Set<string>();
  /** Of the input and output of all commands. */
  bytes = 0;
  /** While it is set, commands fail. */
  isFailing = false;
  /** Commands that a real kernel would have refused. */
  readonly mistakes: string[] = [];

  readonly nft = async ([command]: readonly string[], input = ''): Promise<string> => {
    if (command !== '-f') return '';
    this.#start(input);
    if (input.includes('delete table')) this.#replaceTable(input);
    else for (const line of input.trim().split('\n')) this.#changeTable(line);
    return '';
  };

  readonly run = async (program: string, args: readonly string[], { input = '' }) => {
    this.#start(input);
    const [table, word] =
      program === 'bridge' ? [this.forwarding, 'dst'] : [this.neighbours, 'lladdr'];
    for (const [, verb, key = '', ...rest] of input.split('\n').map((line) => line.split(' '))) {
      if (verb === 'replace') table.set(key, rest[rest.indexOf(word) + 1] ?? '');
      else if (verb === 'del' && !table.delete(key)) this.mistakes.push(`del ${key}`);
    }
    if (!args.includes('show')) return '';
    const output = Array.from(table, ([key, value]) => `${key} ${word} ${value} \n`).join('');
    this.bytes += output.length;
    return output;
  };

  devices = async () => new Set([BRIDGE.device]);
  addresses = async () => new Set(this.bridgeAddresses);
  changeAddresses = async (_device: string, add: Iterable<string>, remove: Iterable<string>) => {
    this.#start('');
    for (const address of add) this.bridgeAddresses.add(address);
    for (const address of remove) this.bridgeAddresses.delete(address);
  };
  setMac = async () => '';
  movableFlows = async () => [];
  translated = () => undefined;
  blockInput = nothing;
  filterBridge = nothing;
  enableHairpin = nothing;
  deleteFlows = nothing;
  resetSockets = nothing;
  forgetConnections = nothing;

  #start(input: string): void {
    if (this.isFailing) throw new Error('Out of memory');
    this.bytes += input.length;
  }

  #replaceTable(input: string): void {
    this.chains.clear();
    this.served.clear();
    const chains = /^chain (vip_\w+|waiting) \{ (?:type .*?; )?(.*); \}$/gm;
    for (const [, name = '', rules = ''] of input.matchAll(chains)) this.chains.set(name, rules);
    for (const [, address = ''] of input.matchAll(/(\d+\.[\d.]+) : goto/g))
      this.served.add(address);
  }

  #changeTable(line: string): void {
    const [verb, kind, , , name = '', ...rest] = line.split(' ');
    const rules = this.chains.get(name);
    if (kind === 'element') {
      if (name === 'services') this.served[verb === 'add' ? 'add' : 'delete'](rest[1] ?? '');
    } else if (verb === 'add' && kind === 'chain') this.chains.set(name, rules ?? '');
    else if (rules === undefined) this.mistakes.push(line);
    else if (verb === 'delete') this.chains.delete(name);
    else if (verb === 'flush') this.chains.set(name, '');
    else this.chains.set(name, `${rules}${rules && '; '}${rest.join(' ')}`);
  }
}

/** Connects the parts as `Mesh` does. */
export class ModelNode {
  readonly kernel: ModelKernel;
  readonly virtualIps: VirtualIps;
  readonly #names = new NameTable();
  readonly #tunnels: Tunnels;
  readonly #nftables: Nftables;

  constructor(kernel: ModelKernel) {
    this.kernel = kernel;
    const warn = (_: string, { problem = '' }): void => {
      if (!kernel.isFailing) kernel.mistakes.push(problem);
    };
    this.#tunnels = new Tunnels({
      run: kernel.run,
      onProblem: (device, problem) => warn(device, { problem }),
      onReachable: (entry, isReachable) => this.#names.setRemote(entry, isReachable, 0),
    });
    this.#nftables = new Nftables(kernel.nft);
    const parts = { nftables: this.#nftables, kernel, warn };
    this.virtualIps = new VirtualIps(this.#tunnels.table, parts);
    this.#names.setVirtualIps((network, service) => this.virtualIps.virtualIpOf(network, service));
  }

  receive(message: NetworkChanges): void {
    this.virtualIps.tableChanged(this.#tunnels.merge(message, false), false);
  }

  join(): Promise<void> {
    this.#tunnels.join(NETWORK_ID, BRIDGE.tunnel);
    return this.virtualIps.join(BRIDGE);
  }

  setTasks(tasks: readonly NamedTask[]): void {
    for (const task of tasks) this.#names.update(task);
    this.virtualIps.setTasks(tasks);
  }

  setNeighbours(tasks: readonly NamedTask[]): void {
    this.virtualIps.setNeighbours(tasks);
    this.#names.updateOthers(tasks, 0);
  }

  drain(taskIds: readonly string[]): void {
    this.virtualIps.drain(taskIds);
    for (const id of taskIds) this.#names.drain(id);
  }

  gone(taskId: string): void {
    this.virtualIps.gone([taskId]);
    this.#names.gone(taskId, 0);
  }

  async settled(): Promise<void> {
    await this.virtualIps.applied();
    await nextTurn();
  }

  /** The kernel's state, and the answers for `names` once those of removed tasks have been forgotten. */
  state(names: readonly string[]) {
    const { chains, served, forwarding, neighbours, bridgeAddresses, mistakes } = this.kernel;
    assert.deepEqual(mistakes, []);
    const client = { networkId: NETWORK_ID, from: '' };
    return {
      answers: names.map((name) => this.#names.find(client, name, Infinity)?.toSorted()),
      networks: this.#names.networks(),
      chains: new Map(chains.entries().filter(([, rules]) => rules !== '')),
      served,
      forwarding,
      neighbours,
      bridgeAddresses,
    };
  }

  async close(): Promise<void> {
    await this.settled();
    await Promise.all([this.#tunnels.close(false), this.virtualIps.close()]);
    await this.#nftables.close();
  }
}
