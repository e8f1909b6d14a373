/** The kernel's entries for a tunnel: which container is on which host. Pure. */
import type { HostTask } from '../../../shared/model/networks/host-tasks.ts';
import { macOf } from '../../../shared/model/networks/tunnels.ts';
import { Claims, WatchedMap } from './watched-map.ts';

export type KernelRoutes = {
  /** The host to which packets for a hardware address go. */
  readonly machines: ReadonlyMap<string, string>;
  /** The hardware address of each container's addresses. */
  readonly containers: ReadonlyMap<string, string>;
};

type Claim = { readonly entry: HostTask; readonly value: string };

/** Of two tasks with one address, the choice must not depend on the order in which they arrived. */
const isPreferred = (a: Claim, b: Claim): boolean =>
  a.entry.task.healthy === b.entry.task.healthy ? a.value < b.value : a.entry.task.healthy;

/** One of the kernel's tables. */
class Entries {
  readonly #claims = new Claims<Claim>((a, b) => a.entry === b.entry);
  readonly #wanted = new WatchedMap<string>();
  readonly #written = this.#wanted.watch();

  get size(): number {
    return this.#wanted.values.size;
  }

  set(key: string, claim: Claim, isPresent: boolean): void {
    this.#claims.set(key, claim, isPresent);
    this.#wanted.set(key, this.#claims.best(key, isPreferred)?.value);
  }

  compareWith(known: ReadonlyMap<string, string>): void {
    this.#wanted.rewind(this.#written, known);
  }

  take(onlyAdds: boolean, lineOf: Record<'gone' | 'set', (key: string, value: string) => string>) {
    const gone: string[] = [];
    const set: string[] = [];
    for (const [key, old] of this.#written) {
      const value = this.#wanted.values.get(key);
      if (value === old || (onlyAdds && old !== undefined)) continue;
      if (value !== undefined) set.push(lineOf.set(key, value));
      else if (old !== undefined) gone.push(lineOf.gone(key, old));
    }
    this.#written.clear();
    return [...gone, ...set];
  }
}

export class TunnelRoutes {
  readonly #machines = new Entries();
  readonly #containers = new Entries();

  /** The number of containers. */
  get size(): number {
    return this.#machines.size;
  }

  set(entry: HostTask, isPresent: boolean): void {
    for (const { addresses } of entry.task.places) {
      const ipv4 = addresses.find((one) => one.includes('.'));
      if (ipv4 === undefined) continue;
      const mac = macOf(ipv4);
      this.#machines.set(mac, { entry, value: entry.host.address }, isPresent);
      for (const one of addresses) this.#containers.set(one, { entry, value: mac }, isPresent);
    }
  }

  /** The next commands start from these entries, instead of those that the last commands wrote. */
  compareWith({ machines, containers }: KernelRoutes): void {
    this.#machines.compareWith(machines);
    this.#containers.compareWith(containers);
  }

  /**
   * The lines for `bridge -batch` and `ip -batch` that write the changes since the last call.
   * @param onlyAdds neither replaces nor deletes an entry
   */
  takeCommands(device: string, onlyAdds = false): Record<'bridge' | 'ip', readonly string[]> {
    return {
      bridge: this.#machines.take(onlyAdds, {
        gone: (mac, to) => `fdb del ${mac} dev ${device} dst ${to} self`,
        set: (mac, to) => `fdb replace ${mac} dev ${device} dst ${to} self permanent`,
      }),
      ip: this.#containers.take(onlyAdds, {
        gone: (address) => `neigh del ${address} dev ${device}`,
        set: (address, mac) => `neigh replace ${address} lladdr ${mac} dev ${device} nud permanent`,
      }),
    };
  }
}
