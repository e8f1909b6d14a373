/**
 * Stores the nodes in parallel arrays indexed by node number: attributes (`facts`), free resources
 * and active task counts. A node without facts (not yet known, or removed) may still have tasks.
 * Each change that may let a pending task fit is logged in `journal`.
 */
import assert from 'node:assert/strict';
import type { GenericClaim, NodeFacts } from '../../../shared/model/placement/profile.ts';
import { grownFloat64, grownInt32, grownUint8 } from '../../../shared/kit/columns.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import type { CompiledProfile } from './compiled-profile.ts';
import { bump, GenericInventory } from './generic-inventory.ts';
import { Journal } from './journal.ts';
import { roomOf } from './room.ts';

/** Node numbers must be below this, because sort keys (`order.ts`) hold them in their low bits. */
export const NODES_MAX = 1 << 22;

export class NodeTable {
  readonly journal = new Journal();
  #size = 0;
  /** Incremented on every change. */
  #version = 0;
  readonly #facts: (NodeFacts | undefined)[] = [];
  /** For each node, the value of `#factsChanges` when its attributes were last set. */
  #factsAge = new Int32Array(64);
  #factsChanges = 0;
  #freeNanoCpus = new Float64Array(64);
  #freeMemoryBytes = new Float64Array(64);
  #active = new Int32Array(64);
  #room = new Uint8Array(64);
  readonly #ports = new Map<number, Map<number, number>>();
  /** The nodes on each host, keyed by host name. Their tasks compete for the same host ports. */
  readonly #hosts = new Map<string, Set<number>>();
  readonly #generic = new Map<number, GenericInventory>();

  /** An exclusive upper bound on node numbers. */
  get size(): number {
    return this.#size;
  }

  get version(): number {
    return this.#version;
  }

  /** Adds or updates a node. */
  setFacts(node: number, facts: NodeFacts): void {
    this.ensure(node);
    this.#setCapacity(node, facts);
    this.#facts[node] = facts;
    this.#touchHostOf(node);
  }

  /** Removes a node. Its tasks stay counted until they are released. */
  forget(node: number): void {
    this.ensure(node);
    this.#setCapacity(node, undefined);
    this.#facts[node] = undefined;
  }

  /** Grows the arrays so that they include this node number. */
  ensure(node: number): void {
    if (node < 0 || node >= NODES_MAX) assert.fail(`node number ${node} is out of range`);
    if (node < this.#size) return;
    this.#size = node + 1;
    this.#factsAge = grownInt32(this.#factsAge, node);
    this.#freeNanoCpus = grownFloat64(this.#freeNanoCpus, node);
    this.#freeMemoryBytes = grownFloat64(this.#freeMemoryBytes, node);
    this.#active = grownInt32(this.#active, node);
    this.#room = grownUint8(this.#room, node);
    while (this.#facts.length < this.#size) this.#facts.push(undefined);
  }

  facts(node: number): NodeFacts | undefined {
    return this.#facts[node];
  }

  /** A version number that changes whenever the node's attributes do. */
  factsAge(node: number): number {
    return this.#factsAge[node] ?? 0;
  }

  /**
   * The node's unreserved CPU. It is negative if the node's capacity fell below its reservations.
   */
  freeNanoCpus(node: number): number {
    return this.#freeNanoCpus[node] ?? 0;
  }

  freeMemoryBytes(node: number): number {
    return this.#freeMemoryBytes[node] ?? 0;
  }

  freeGeneric(node: number, kind: string): number {
    return this.#generic.get(node)?.free(kind) ?? 0;
  }

  portsFree(node: number, hostPorts: readonly number[]): boolean {
    if (hostPorts.length === 0) return true;
    for (const neighbour of this.#onHostOf(node)) {
      // Ignore the ports of an unavailable node: it may be a stale record of this same host.
      if (neighbour !== node && this.#facts[neighbour]?.available !== true) continue;
      const used = this.#ports.get(neighbour);
      if (used !== undefined && hostPorts.some((port) => used.has(port))) return false;
    }
    return true;
  }

  /** Active tasks on the node, of all services. */
  activeTasks(node: number): number {
    return this.#active[node] ?? 0;
  }

  /** The node's free-resource bucket, 0 to 63 (see `room.ts`). */
  room(node: number): number {
    return this.#room[node] ?? 0;
  }

  /**
   * Reserves resources for a task that is already on the node, including its existing generic
   * claims.
   */
  hold(node: number, profile: CompiledProfile, claims: readonly GenericClaim[]): void {
    this.#reserve(node, profile);
    if (claims.length > 0) this.#inventory(node).hold(claims);
  }

  /** Puts an active task on the node and gives it the generic resources it asks for. */
  place(node: number, profile: CompiledProfile): readonly GenericClaim[] {
    this.#reserve(node, profile);
    this.#active[node] = this.activeTasks(node) + 1;
    return profile.generic.length === 0 ? NO_CLAIMS : this.#inventory(node).claim(profile.generic);
  }

  /** Releases a task's resources. `deactivate` updates the active count. */
  release(node: number, profile: CompiledProfile, claims: readonly GenericClaim[]): void {
    this.#version++;
    if (profile.nanoCpus > 0 || profile.memoryBytes > 0) {
      this.#freeNanoCpus[node] = this.freeNanoCpus(node) + profile.nanoCpus;
      this.#freeMemoryBytes[node] = this.freeMemoryBytes(node) + profile.memoryBytes;
      this.#updateRoom(node);
    }
    this.#changePorts(node, profile.hostPorts, -1);
    if (claims.length > 0) this.#inventory(node).release(claims);
    this.journal.touch(node);
    if (profile.hostPorts.length > 0) this.#touchHostOf(node);
  }

  activate(node: number): void {
    this.#version++;
    this.#active[node] = this.activeTasks(node) + 1;
  }

  deactivate(node: number): void {
    this.#version++;
    this.#active[node] = this.activeTasks(node) - 1;
    this.journal.touch(node);
  }

  /** Records that the node may take a task that it refused before. */
  touch(node: number): void {
    this.#version++;
    this.journal.touch(node);
  }

  #reserve(node: number, profile: CompiledProfile): void {
    this.#version++;
    if (profile.nanoCpus > 0 || profile.memoryBytes > 0) {
      this.#freeNanoCpus[node] = this.freeNanoCpus(node) - profile.nanoCpus;
      this.#freeMemoryBytes[node] = this.freeMemoryBytes(node) - profile.memoryBytes;
      this.#updateRoom(node);
    }
    this.#changePorts(node, profile.hostPorts, 1);
  }

  /** The node and those that share its host's ports. */
  #onHostOf(node: number): Iterable<number> {
    const host = hostOf(this.#facts[node]);
    return (host === undefined ? undefined : this.#hosts.get(host)) ?? [node];
  }

  /** Logs the other nodes of the same host as changed, because host ports may have become free. */
  #touchHostOf(node: number): void {
    for (const neighbour of this.#onHostOf(node)) {
      if (neighbour !== node) this.journal.touch(neighbour);
    }
  }

  #setHost(node: number, before: string | undefined, host: string | undefined): void {
    if (host === before) return;
    if (before !== undefined) {
      const nodes = this.#hosts.get(before);
      nodes?.delete(node);
      if (nodes?.size === 0) this.#hosts.delete(before);
      // The node's ports no longer count on its old host.
      for (const neighbour of nodes ?? []) this.journal.touch(neighbour);
    }
    if (host !== undefined) this.#hosts.set(host, (this.#hosts.get(host) ?? new Set()).add(node));
  }

  #setCapacity(node: number, facts: NodeFacts | undefined): void {
    const before = this.#facts[node];
    this.#setHost(node, hostOf(before), hostOf(facts));
    const nanoCpus = (facts?.nanoCpus ?? 0) - (before?.nanoCpus ?? 0);
    const memoryBytes = (facts?.memoryBytes ?? 0) - (before?.memoryBytes ?? 0);
    // Skip the update if the capacity is unchanged, as it usually is.
    if (nanoCpus !== 0 || memoryBytes !== 0) {
      this.#freeNanoCpus[node] = this.freeNanoCpus(node) + nanoCpus;
      this.#freeMemoryBytes[node] = this.freeMemoryBytes(node) + memoryBytes;
      this.#updateRoom(node);
    }
    if (this.#generic.has(node) || (facts?.generic.length ?? 0) > 0) {
      this.#inventory(node).offer(facts?.generic ?? []);
    }
    this.#factsAge[node] = ++this.#factsChanges;
    this.#version++;
    this.journal.touch(node);
  }

  #updateRoom(node: number): void {
    this.#room[node] = roomOf(this.freeNanoCpus(node), this.freeMemoryBytes(node));
  }

  #changePorts(node: number, hostPorts: readonly number[], change: 1 | -1): void {
    if (hostPorts.length === 0) return;
    const used = this.#ports.get(node) ?? new Map<number, number>();
    this.#ports.set(node, used);
    for (const port of hostPorts) bump(used, port, change);
  }

  #inventory(node: number): GenericInventory {
    const inventory = this.#generic.get(node) ?? new GenericInventory();
    this.#generic.set(node, inventory);
    return inventory;
  }
}

const hostOf = (facts: NodeFacts | undefined): string | undefined =>
  facts?.plugins?.find(({ type }) => type === FACTS.host)?.name;

const NO_CLAIMS: readonly GenericClaim[] = [];
