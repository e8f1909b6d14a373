/**
 * What each host needs to serve virtual IPs, besides the tasks of other hosts: its own tasks and addresses on
 * each network, and the virtual IPs there. Unlike `MachineIndex`, this covers hosts and networks that no tunnel
 * reaches, such as a single node on loopback. Pure.
 */
import { HOST_PLUGIN } from '../../../shared/model/plugins.ts';
import { servesVirtualIps } from '../../../shared/model/engines.ts';
import { namedAttachments } from '../../../shared/model/named-places.ts';
import { getsTraffic } from '../../../shared/model/task-condition.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import {
  NeighbourPlace,
  type NeighbourTask,
  NetworkMachine,
  VirtualIpChanges,
} from '../../../shared/wire/gen/routes.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Change } from '../../store/transaction.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { HostAttachments } from './attachments.ts';
import type { Known, TaskTest } from './machines.ts';
import { servesWhileStarting } from './starting.ts';
import { VirtualIpEditions } from './virtual-ips.ts';

/** The tasks of one host on one network. */
type Site = { readonly tasks: Map<string, NeighbourTask>; edition: number };

/** Without names: a host does not need them to balance connections. */
const placesOf = (row: TaskRow): readonly NeighbourPlace[] =>
  namedAttachments(row.toTask(), { hostname: '', containerId: '' }).map(
    ({ networkId, serviceId, addresses }) =>
      NeighbourPlace.create({ networkId, serviceId, addresses }),
  );

export class VirtualIpIndex {
  /** The hosts of the nodes that serve virtual IPs. */
  readonly #hostOf = new Map<string, string>();
  /** By host, and there by network. */
  readonly #sites = new Map<string, Map<string, Site>>();
  readonly #attachments = new HostAttachments();
  readonly #services: VirtualIpEditions;
  readonly #hasFailedOver: TaskTest;
  #edition = 1;

  constructor(view: View, hasFailedOver: TaskTest = () => false) {
    this.#hasFailedOver = hasFailedOver;
    this.#services = new VirtualIpEditions(view, () => this.#nextEdition());
    for (const node of view.nodes.all()) this.#node(node.id, node, view);
  }

  /** Applies a commit; `view` is the state after it. Returns whether anything changed. */
  commit(changes: readonly Change[], view: View): boolean {
    const before = this.#edition;
    this.#services.commit(changes);
    for (const change of changes) {
      if (change.kind !== 'task' || !change.object.attached) continue;
      const host = this.#hostOf.get(change.object.nodeId);
      if (host !== undefined) this.#task(host, change.object, view, change.action === 'remove');
    }
    for (const { kind, action, object } of changes) {
      if (kind === 'node') this.#node(object.id, action === 'remove' ? undefined : object, view);
    }
    return this.#edition !== before;
  }

  /** The message for a node that knows these editions, and the editions that it knows afterwards. */
  changesFor(
    nodeId: string,
    known: Known | undefined,
  ): { readonly changes: VirtualIpChanges; readonly known: Known; readonly hasChanged: boolean } {
    const host = this.#hostOf.get(nodeId) ?? '';
    const sites = [...(this.#sites.get(host) ?? [])];
    const networks = sites.map(([id]) => id);
    const local = sites
      .filter(([id, { edition }]) => edition > (known?.get(id) ?? 0))
      .map(([networkId, site]) => {
        const tasks = [...site.tasks.values(), ...this.#attachments.tasks(networkId, host)];
        return { ...NetworkMachine.create({ networkId }), tasks };
      });
    const services = networks.flatMap((id) => this.#services.since(id, known?.get(id) ?? 0));
    return {
      changes: { ...VirtualIpChanges.create({ networks }), local, services },
      known: new Map(networks.map((id) => [id, this.#edition])),
      hasChanged: local.length + services.length > 0 || networks.length !== known?.size,
    };
  }

  #nextEdition(): number {
    this.#edition += 1;
    return this.#edition;
  }

  #node(id: string, node: Node | undefined, view: View): void {
    const before = this.#hostOf.get(id);
    const plugins =
      node !== undefined && servesVirtualIps(node) ? node.description?.engine?.plugins : [];
    const now = plugins?.find(({ type }) => type === HOST_PLUGIN)?.name;
    for (const { networkId, host } of this.#attachments.set(id, now, node)) {
      const site = this.#sites.get(host)?.get(networkId);
      if (site !== undefined) site.edition = this.#nextEdition();
    }
    if (before === now) return;
    if (now === undefined) this.#hostOf.delete(id);
    else this.#hostOf.set(id, now);
    for (const row of view.tasks.byNode(id).filter(({ attached }) => attached)) {
      if (before !== undefined) this.#task(before, row, view, true);
      if (now !== undefined) this.#task(now, row, view);
    }
  }

  #task(host: string, row: TaskRow, view: View, isRemoved = false): void {
    const { id, state, desiredState } = row;
    const isThere = !isRemoved && state >= TaskState.ASSIGNED && state <= TaskState.RUNNING;
    const healthy = isThere && getsTraffic(row, view);
    const abandoned = isThere && desiredState > TaskState.RUNNING && this.#hasFailedOver(row, view);
    const starting = isThere && servesWhileStarting(row);
    const sites = this.#sites.getOrInsertComputed(host, () => new Map());
    let isKnown = false;
    for (const [networkId, site] of sites) {
      const old = site.tasks.get(id);
      isKnown ||= old !== undefined;
      const isSame =
        old?.healthy === healthy && old.abandoned === abandoned && old.starting === starting;
      if (old === undefined || (isThere && isSame)) continue;
      site.edition = this.#nextEdition();
      if (isThere) site.tasks.set(id, { ...old, healthy, abandoned, starting });
      else site.tasks.delete(id);
      if (site.tasks.size === 0) sites.delete(networkId);
    }
    for (const place of isThere && !isKnown ? placesOf(row) : []) {
      const site = sites.getOrInsert(place.networkId, { tasks: new Map(), edition: 0 });
      site.tasks.set(id, { id, healthy, lastResort: false, abandoned, starting, places: [place] });
      site.edition = this.#nextEdition();
    }
    if (sites.size === 0) this.#sites.delete(host);
  }
}
