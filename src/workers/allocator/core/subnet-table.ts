/**
 * Allocates subnets to networks.
 *
 * The default pools are cut into equal blocks and allocated serially; a later pool is used when the
 * earlier ones are full. Explicit subnets may lie anywhere, but must not overlap.
 */
import type { Subnet } from '../../../shared/model/addresses.ts';
import {
  addressBits,
  containsSubnet,
  formatSubnet,
  lastAddress,
  overlaps,
} from '../../../shared/model/addresses.ts';
import { type NamedPool, SerialPool } from './serial-pool.ts';

/** Maximum blocks per pool; the rest of a larger pool is unused. */
const BLOCKS_MAX = 2 ** 20;

/** A large subnet is at most a /16, and at most an eighth of its pool. */
const LARGE = { prefix: 16, shareBits: 3 };

type Block = { readonly subnet: Subnet; readonly owner: string };
type Pool = { readonly subnet: Subnet; readonly blocks: SerialPool };

export class SubnetTable {
  readonly #prefix: number;
  readonly #pools: readonly Pool[];
  /** The pools, and after them the spare one. */
  readonly #allPools: readonly Pool[];
  /** Blocks of each family that do not overlap, by rising base. */
  readonly #blocks: { readonly 4: Block[]; readonly 6: Block[] } = { 4: [], 6: [] };
  /** Blocks that overlapped another when they were held: only a store written by others has any. */
  readonly #strays: Block[] = [];

  /**
   * @param pools blocks of family 4 to cut
   * @param prefix length in bits of the network part of each block
   * @param spare used only when every free block of the pools is to be avoided
   */
  constructor(pools: readonly Subnet[], prefix: number, spare?: Subnet) {
    const cut = (subnets: readonly Subnet[]): Pool[] =>
      subnets
        .filter((subnet) => subnet.prefix <= prefix && prefix <= addressBits(subnet.family))
        .map((subnet) => {
          const size = Math.min(2 ** (prefix - subnet.prefix), BLOCKS_MAX);
          return { subnet, blocks: new SerialPool({ size, low: 0, high: size }) };
        });
    this.#prefix = prefix;
    this.#pools = cut(pools);
    this.#allPools = [...this.#pools, ...cut(spare === undefined ? [] : [spare])];
  }

  pools(): NamedPool[] {
    return this.#allPools.map(({ subnet, blocks }, i) => [
      `subnets ${i} ${formatSubnet(subnet)}`,
      blocks,
    ]);
  }

  /** The error text for exhausted pools. */
  describeFull(): string {
    const pools = this.#pools.map((pool) => formatSubnet(pool.subnet)).join(', ');
    return `no free /${this.#prefix} subnet in the default address pools (${pools})`;
  }

  /** A block that shares addresses with this one, and the name of its network. */
  overlapping(subnet: Subnet): { readonly subnet: Subnet; readonly owner: string } | undefined {
    const blocks = this.#blocks[subnet.family];
    const after = firstAbove(blocks, subnet.base);
    return [blocks[after - 1], blocks[after], ...this.#strays].find(
      (block) => block !== undefined && overlaps(block.subnet, subnet),
    );
  }

  /** Takes a block for a network, even if it overlaps another's. */
  hold(subnet: Subnet, owner: string): void {
    if (this.overlapping(subnet) === undefined) {
      const blocks = this.#blocks[subnet.family];
      blocks.splice(firstAbove(blocks, subnet.base), 0, { subnet, owner });
    } else {
      this.#strays.push({ subnet, owner });
    }
    this.#eachPoolBlock(subnet, (pool, n) => pool.hold(n));
  }

  /** Restores a network's stored block. */
  restore(subnet: Subnet, owner: string): void {
    this.hold(subnet, owner);
    if (subnet.prefix === this.#prefix) {
      this.#eachPoolBlock(subnet, (pool, n) => pool.resumeAfter(n));
    }
  }

  /** Takes the next free block of the default pools; an avoided one only if there is no other. */
  take(owner: string, avoided: readonly Subnet[] = []): Subnet | undefined {
    if (this.#pools.every(({ blocks }) => blocks.free === 0)) return undefined;
    for (const subnet of avoided) this.#eachPoolBlock(subnet, (pool, n) => pool.hold(n));
    const clear = this.#takeFrom(this.#allPools, owner);
    for (const subnet of avoided) this.#eachPoolBlock(subnet, (pool, n) => pool.release(n));
    return clear ?? this.#takeFrom(this.#pools, owner);
  }

  /**
   * Takes a subnet of several blocks from the end of a pool, where it is not in the way of the serial ones.
   * Undefined if the pools are too small, or every such subnet is partly taken or avoided.
   */
  takeLarge(owner: string, avoided: readonly Subnet[]): Subnet | undefined {
    for (const { subnet: pool } of this.#pools) {
      const prefix = Math.max(LARGE.prefix, pool.prefix + LARGE.shareBits);
      if (prefix >= this.#prefix) continue;
      const size = 1n << BigInt(addressBits(pool.family) - prefix);
      for (let base = lastAddress(pool) + 1n - size; base >= pool.base; base -= size) {
        const subnet = { family: pool.family, base, prefix };
        if (this.overlapping(subnet) !== undefined) continue;
        if (avoided.some((other) => overlaps(other, subnet))) continue;
        this.hold(subnet, owner);
        return subnet;
      }
    }
    return undefined;
  }

  #takeFrom(pools: readonly Pool[], owner: string): Subnet | undefined {
    for (const pool of pools) {
      const n = pool.blocks.take();
      if (n === undefined) continue;
      pool.blocks.release(n);
      const { family } = pool.subnet;
      const base = pool.subnet.base + (BigInt(n) << BigInt(addressBits(family) - this.#prefix));
      const subnet = { family, base, prefix: this.#prefix };
      this.hold(subnet, owner);
      return subnet;
    }
    return undefined;
  }

  /** Releases a network's block. */
  release(subnet: Subnet, owner: string): void {
    const same = (block: Block): boolean =>
      block.owner === owner && formatSubnet(block.subnet) === formatSubnet(subnet);
    const blocks = this.#blocks[subnet.family];
    const index = firstAbove(blocks, subnet.base) - 1;
    const block = blocks[index];
    if (block !== undefined && same(block)) blocks.splice(index, 1);
    else this.#strays.splice(this.#strays.findIndex(same), 1);
    this.#eachPoolBlock(subnet, (pool, n) => pool.release(n));
  }

  #eachPoolBlock(subnet: Subnet, visit: (pool: SerialPool, n: number) => void): void {
    for (const pool of this.#allPools) {
      if (!overlaps(pool.subnet, subnet)) continue;
      const shift = BigInt(addressBits(subnet.family) - this.#prefix);
      const whole = containsSubnet(subnet, pool.subnet);
      const first = whole ? 0n : (subnet.base - pool.subnet.base) >> shift;
      const last = whole
        ? BigInt(pool.blocks.size - 1)
        : (lastAddress(subnet) - pool.subnet.base) >> shift;
      for (let n = first; n <= last && n < BigInt(pool.blocks.size); n++) {
        visit(pool.blocks, Number(n));
      }
    }
  }
}

/** Index of the first block whose base is above the value. */
function firstAbove(blocks: readonly Block[], value: bigint): number {
  let low = 0;
  let high = blocks.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const block = blocks[middle];
    if (block !== undefined && block.subnet.base <= value) low = middle + 1;
    else high = middle;
  }
  return low;
}
