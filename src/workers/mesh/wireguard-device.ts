/**
 * The host's WireGuard interface. It is created on the host, where its UDP socket stays, and then moved into the
 * network namespace that holds the VXLAN sockets of encrypted networks. It is that namespace's only route.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readlinkSync, statSync } from 'node:fs';
import { delegateRun } from '../../shared/host/delegated-run.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { wireGuardNames } from '../../shared/model/networks/tunnels.ts';

/** Fits the packets of every bridge. The containers' own MTU is what avoids fragments. */
const DEVICE_MTU = '1500';
const TIMEOUT_MS = 30_000;

export type WireGuardDevice = {
  /** The executor creates the namespace with the first bridge of an encrypted network. */
  hasNamespace(): boolean;
  exists(): Promise<boolean>;
  publicKey(): Promise<string>;
  create(): Promise<void>;
  /** Replaces key and peers. Peers that stay keep their sessions. */
  configure(address: string, config: string): Promise<void>;
  remove(): Promise<void>;
};

const execute = ([command = '', ...args]: readonly string[], input = ''): Promise<string> =>
  delegateRun(command, args, { input, timeoutMs: TIMEOUT_MS });

export class HostWireGuardDevice implements WireGuardDevice {
  readonly #names = wireGuardNames(readlinkSync('/proc/self/ns/net'));

  hasNamespace(): boolean {
    const { path } = this.#names;
    // A file without a namespace mounted on it is on another device.
    return statSync(path, { throwIfNoEntry: false })?.dev === statSync('/proc/self/ns/net').dev;
  }

  async exists(): Promise<boolean> {
    return this.#isIn(await this.#inside(['ip', '-o', 'link']));
  }

  async publicKey(): Promise<string> {
    return (await this.#inside(['wg', 'show', this.#names.device, 'public-key'])).trim();
  }

  async create(): Promise<void> {
    const { device, namespace } = this.#names;
    // A worker that was killed may have left it on the host.
    if (!this.#isIn(await execute(['ip', '-o', 'link']))) await this.#add();
    try {
      await execute(['ip', 'link', 'set', device, 'mtu', DEVICE_MTU, 'netns', namespace]);
    } catch (error) {
      await execute(['ip', 'link', 'del', device]);
      throw error;
    }
  }

  async configure(address: string, config: string): Promise<void> {
    const { device } = this.#names;
    // The key touches neither the disk nor a command line. `wg` cannot open Node's stdin, which is a socket.
    await this.#inside(['sh', '-c', 'cat | wg syncconf "$0" /dev/stdin', device], config);
    const shown = await this.#inside(['ip', '-o', '-4', 'address', 'show', 'dev', device]);
    const commands = [
      ...(shown.includes(` ${address}/32 `) ? [] : [`address flush dev ${device}`]),
      `address replace ${address}/32 dev ${device}`,
      `link set ${device} up`,
      `route replace default dev ${device}`,
    ];
    await this.#inside(['ip', '-batch', '-'], `${commands.join('\n')}\n`);
  }

  async remove(): Promise<void> {
    await this.#inside(['ip', 'link', 'del', this.#names.device]);
  }

  #isIn(links: string): boolean {
    return links.includes(` ${this.#names.device}:`);
  }

  #inside(command: readonly string[], input?: string): Promise<string> {
    return execute(['nsenter', `--net=${this.#names.path}`, ...command], input);
  }

  /** Uses the kernel's WireGuard, or else wireguard-go, as wg-quick does. */
  async #add(): Promise<void> {
    const { device } = this.#names;
    try {
      await execute(['ip', 'link', 'add', device, 'type', 'wireguard']);
    } catch (kernelError) {
      // Its daemon outlives this process, and exits when the interface is deleted.
      const child = spawn('wireguard-go', [device], {
        detached: true,
        stdio: 'ignore',
        timeout: TIMEOUT_MS,
      });
      const outcome = await once(child, 'exit').then(([code]) => `exit status ${code}`, whyOf);
      if (child.exitCode === 0) return;
      throw new Error(`kernel: ${whyOf(kernelError)}; wireguard-go: ${outcome}`, {
        cause: kernelError,
      });
    }
  }
}
