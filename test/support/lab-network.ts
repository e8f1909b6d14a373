/**
 * A small network of this machine's own: one bridge, and network namespaces on it. Names and addresses
 * hold the process id, so that runs beside each other do not meet.
 */
import { existsSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { wireGuardNames } from '../../src/shared/model/networks/tunnels.ts';
import { delayedBridge, type Latency } from './latency.ts';
import { run } from './run.ts';
import type { Undo } from './undo.ts';

export type Namespace = {
  readonly name: string;
  /** Its address on the bridge. */
  readonly address: string;
  /** Put before a command, it runs in there (with this machine's files and cgroups). */
  readonly prefix: readonly string[];
  /** What a worker in there creates for encrypted networks. */
  readonly wireGuard: ReturnType<typeof wireGuardNames>;
  /** Takes it off the bridge, without a word to anybody: as a machine that loses its power. */
  readonly unplug: () => void;
  /** Reverses `unplug`. */
  readonly plugIn: () => void;
  /** Delays its link from now on, also after `reset`. Call it at most once. */
  readonly delay: (latency: Latency) => void;
  /** Discards all interfaces but `eth0`, and all routes and firewall rules, as a reboot does. No process may be inside. */
  readonly reset: () => void;
};

/** Skein takes the second range, which is reserved for tests of networks, for public addresses. */
const RANGES = {
  private: { first: 10, second: 192, count: 64 * 256 },
  public: { first: 198, second: 18, count: 2 * 256 },
} as const;

/** A /24 of the range that no interface has, found from the process id on. */
function freeSubnet(range: keyof typeof RANGES): string {
  const { first, second, count } = RANGES[range];
  const taken = new Set(
    Object.values(networkInterfaces())
      .flatMap((list) => list ?? [])
      .map(({ address }) => address.split('.').slice(0, 3).join('.')),
  );
  for (let step = 0; step < count; step += 1) {
    const at = (process.pid + step * 257) % count;
    const subnet = `${first}.${second + (at >> 8)}.${at & 255}`;
    if (!taken.has(subnet)) return subnet;
  }
  throw new Error('no free subnet on this machine');
}

/** A benchmark has two networks when it compares two builds. */
const freeName = (name: string): string =>
  name in networkInterfaces() ? freeName(`${name}b`) : name;

export class LabNetwork {
  readonly #bridge = freeName(`sk${process.pid}`);
  readonly #subnet: string;
  readonly #undo: Undo;
  #namespaces = 0;

  constructor(undo: Undo, range: keyof typeof RANGES = 'private') {
    this.#subnet = freeSubnet(range);
    this.#undo = undo;
    undo.add('remove the bridge', () => run('ip', 'link', 'del', this.#bridge));
    // Without a MAC address of its own, a bridge has its lowest port's, which changes with the ports.
    run('ip', 'link', 'add', this.#bridge, 'address', '02:00:00:00:00:01', 'type', 'bridge');
    run('ip', 'addr', 'add', `${this.address}/24`, 'dev', this.#bridge);
    run('ip', 'link', 'set', this.#bridge, 'up');
  }

  /** This machine's address on the bridge. */
  get address(): string {
    return `${this.#subnet}.1`;
  }

  /** An interface on the bridge for a virtual machine, and the address for that machine. */
  tap(): { readonly device: string; readonly address: string } {
    const device = `${this.#bridge}t`;
    run('ip', 'tuntap', 'add', device, 'mode', 'tap');
    this.#undo.add('remove the tap', () => run('ip', 'link', 'del', device));
    run('ip', 'link', 'set', device, 'master', this.#bridge, 'up');
    return { device, address: `${this.#subnet}.2` };
  }

  /** A namespace with an interface `eth0` on the bridge, and this machine as its gateway. */
  namespace(): Namespace {
    const number = (this.#namespaces += 1);
    const name = `${this.#bridge}-${number}`;
    const address = `${this.#subnet}.${10 + number}`;
    const prefix = ['nsenter', `--net=/run/netns/${name}`];
    run('ip', 'netns', 'add', name);
    this.#undo.add('remove the namespace', () => run('ip', 'netns', 'del', name));
    const wireGuard = wireGuardNames(
      run('nsenter', ...prefix.slice(1), 'readlink', '/proc/self/ns/net'),
    );
    // This also stops wireguard-go.
    this.#undo.add('remove the namespace of encrypted networks', () => {
      if (existsSync(wireGuard.path)) run('ip', 'netns', 'del', wireGuard.namespace);
    });
    const link = `${this.#bridge}v${number}`;
    run('ip', 'link', 'add', link, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name);
    // Not left to the namespace: the kernel keeps that while it has unfinished connections.
    this.#undo.add('remove the link', () => run('ip', 'link', 'del', link));
    run('ip', 'link', 'set', link, 'master', this.#bridge, 'up');
    const configure = (): void => {
      for (const command of [
        `ip addr add ${address}/24 dev eth0`,
        'ip link set eth0 up',
        'ip link set lo up',
        `ip route add default via ${this.address}`,
      ]) {
        run('nsenter', ...prefix.slice(1), ...command.split(' '));
      }
    };
    configure();
    const reset = (): void => {
      // The interface waits in this process's namespace, so that it keeps its MAC address.
      const parked = `${this.#bridge}p${number}`;
      run('ip', '-n', name, 'link', 'set', 'eth0', 'down');
      run('ip', '-n', name, 'link', 'set', 'eth0', 'name', parked);
      run('ip', '-n', name, 'link', 'set', parked, 'netns', String(process.pid));
      run('ip', 'netns', 'del', name);
      run('ip', 'netns', 'add', name);
      run('ip', 'link', 'set', parked, 'netns', name, 'name', 'eth0');
      configure();
    };
    const unplug = (): void => void run('ip', 'link', 'set', link, 'down');
    const plugIn = (): void => void run('ip', 'link', 'set', link, 'up');
    const delay = (latency: Latency): void => {
      run(
        'ip',
        'link',
        'set',
        link,
        'master',
        delayedBridge(link, this.#bridge, latency, this.#undo),
      );
    };
    return { name, address, prefix, wireGuard, unplug, plugIn, delay, reset };
  }
}
