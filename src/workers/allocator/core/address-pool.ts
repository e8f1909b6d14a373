/**
 * Allocates the addresses of one subnet.
 *
 * The network address and the IPv4 broadcast address are never allocated (a /31 or /32 has
 * neither). Dynamic allocation uses only a window: the user's range or the whole subnet, limited to
 * 2^24 addresses, which matters for IPv6. Other addresses of the subnet can still be requested
 * explicitly.
 */
import type { Address, AddressFamily, Subnet } from '../../../shared/model/addresses.ts';
import {
  addressBits,
  contains,
  formatAddress,
  formatSubnet,
  lastAddress,
} from '../../../shared/model/addresses.ts';
import { type NamedPool, SERIAL_POOL_SIZE_MAX, SerialPool } from './serial-pool.ts';

export class AddressPool {
  readonly subnet: Subnet;
  /** The subnet as CIDR text. */
  readonly text: string;
  readonly #windowBase: bigint;
  readonly #window: SerialPool;
  /** Holders of addresses outside the window. */
  readonly #outside = new Map<bigint, number>();
  readonly #firstUsable: bigint;
  readonly #lastUsable: bigint;

  /** @param range the part of the subnet to give addresses from; it must lie inside the subnet */
  constructor(subnet: Subnet, range: Subnet = subnet) {
    this.subnet = subnet;
    this.text = formatSubnet(subnet);
    const pointToPoint = addressBits(subnet.family) - subnet.prefix <= 1;
    this.#firstUsable = pointToPoint ? subnet.base : subnet.base + 1n;
    this.#lastUsable =
      pointToPoint || subnet.family === 6 ? lastAddress(subnet) : lastAddress(subnet) - 1n;
    this.#windowBase = range.base;
    const length = smaller(lastAddress(range) - range.base + 1n, BigInt(SERIAL_POOL_SIZE_MAX));
    const low = larger(this.#firstUsable, range.base) - range.base;
    const high = smaller(this.#lastUsable - range.base + 1n, length);
    this.#window = new SerialPool({
      size: Number(length),
      low: Number(low),
      high: Number(high < low ? low : high),
    });
  }

  get family(): AddressFamily {
    return this.subnet.family;
  }

  /** The number of addresses for dynamic allocation. */
  get total(): number {
    return this.#window.total;
  }

  /** How many of those are taken. */
  get used(): number {
    return this.#window.used;
  }

  named(network: string): NamedPool {
    return [`addresses ${network} ${this.text}`, this.#window];
  }

  contains(address: Address): boolean {
    return contains(this.subnet, address);
  }

  /** Whether the address, which must lie in the subnet, is allocated. */
  has(value: bigint): boolean {
    const offset = this.#offset(value);
    return offset === undefined ? this.#outside.has(value) : this.#window.has(offset);
  }

  /** False for the network address and the broadcast address. */
  isUsable(value: bigint): boolean {
    return value >= this.#firstUsable && value <= this.#lastUsable;
  }

  /** Takes the next free address. */
  take(): bigint | undefined {
    const offset = this.#window.take();
    return offset === undefined ? undefined : this.#windowBase + BigInt(offset);
  }

  /** Takes this address; false when it is taken. */
  claim(value: bigint): boolean {
    const offset = this.#offset(value);
    if (offset !== undefined) return this.#window.claim(offset);
    if (this.#outside.has(value)) return false;
    this.#outside.set(value, 1);
    return true;
  }

  /** Restores an existing allocation; false if the address has another holder too. */
  hold(value: bigint): boolean {
    const offset = this.#offset(value);
    if (offset !== undefined) {
      this.#window.resumeAfter(offset);
      return this.#window.hold(offset);
    }
    const holders = this.#outside.get(value) ?? 0;
    this.#outside.set(value, holders + 1);
    return holders === 0;
  }

  /** Releases the address; true if it has no holders left. */
  release(value: bigint): boolean {
    const offset = this.#offset(value);
    if (offset !== undefined) return this.#window.release(offset);
    const holders = this.#outside.get(value) ?? 0;
    if (holders > 1) this.#outside.set(value, holders - 1);
    else this.#outside.delete(value);
    return holders <= 1;
  }

  /** Takes the lowest usable address of the subnet that is free, as a gateway. */
  claimFirst(): bigint | undefined {
    for (let value = this.#firstUsable; value <= this.#lastUsable; value++) {
      if (this.claim(value)) return value;
    }
    return undefined;
  }

  /** The address in CIDR form, as stored in tasks, nodes and endpoints. */
  format(value: bigint): string {
    return `${formatAddress({ family: this.family, value })}/${this.subnet.prefix}`;
  }

  #offset(value: bigint): number | undefined {
    const offset = value - this.#windowBase;
    return offset >= 0n && offset < BigInt(this.#window.size) ? Number(offset) : undefined;
  }
}

function smaller(a: bigint, b: bigint): bigint {
  return a < b ? a : b;
}

function larger(a: bigint, b: bigint): bigint {
  return a > b ? a : b;
}
