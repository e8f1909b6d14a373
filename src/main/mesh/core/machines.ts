/**
 * Indexes the tasks of each cluster network by host, so that Skein's workers can tunnel packets between hosts. A
 * worker receives only the networks on which its engine has tasks. Without such workers, the cost is one check per
 * change. Pure.
 */
import { HOST_PLUGIN } from '../../../shared/model/plugins.ts';
import { engineOutageOf } from '../../../shared/model/engine-outage.ts';
import { tunnelAddress, wireGuardKey } from '../../../shared/model/engines.ts';
import { namedAttachments, reportedIdentity } from '../../../shared/model/named-places.ts';
import { isEncrypted } from '../../../shared/model/networks.ts';
import { isUnresponsive } from '../../../shared/model/node-status.ts';
import { getsTraffic } from '../../../shared/model/task-condition.ts';
import type { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { NetworkChanges, type NeighbourTask } from '../../../shared/wire/gen/routes.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Change } from '../../store/transaction.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { HostAttachments } from './attachments.ts';
import { HostKeys } from './host-keys.ts';
import { servesWhileStarting } from './starting.ts';

/** A node whose containers are reached from other machines. */
type Endpoint = {
  readonly nodeId: string;
  readonly host: string;
  readonly address: string;
  /** Its public WireGuard key. Without one, its tasks on encrypted networks are sent to no other node. */
  readonly key: string | undefined;
  /** It or its engine does not respond: its tasks may be kept, but DNS does not return them. */
  readonly isUnresponsive: boolean;
  /** Its Docker Engine is down, so the state of its containers is unknown. */
  readonly isEngineDown: boolean;
  /** For templates in the hostnames of its tasks. */
  readonly node: Node;
};

/** The tasks of one machine on one network. */
type Site = {
  address: string;
  readonly tasks: Map<string, NeighbourTask>;
  /** The edition of its last change. */
  edition: number;
  encoded: Uint8Array | undefined;
};

/** The edition of each network that a node has received. */
export type Known = ReadonlyMap<string, number>;

export type TaskTest = (row: TaskRow, view: View) => boolean;

export class MachineIndex {
  readonly #endpoints = new Map<string, Endpoint>();
  /**
   * By network, and there by the engine's id. A machine that left stays, without tasks, until the network is
   * removed: a node that leaves and returns between two updates must still be sent that it is empty.
   */
  readonly #sites = new Map<string, Map<string, Site>>();
  /** Removed networks that still have tasks. */
  readonly #removed = new Set<string>();
  /** The networks that an engine has tasks on. */
  readonly #networks = new Map<string, Set<string>>();
  readonly #keys = new HostKeys();
  readonly #attachments = new HostAttachments();
  /** Tasks that their nodes are stopping, whatever their desired state. */
  readonly #withdrawn = new Set<string>();
  readonly #hasFailedOver: TaskTest;
  #edition = 1;

  constructor(view: View, hasFailedOver: TaskTest = () => false) {
    this.#hasFailedOver = hasFailedOver;
    for (const node of view.nodes.all()) this.#node(node.id, node, view);
    this.#publishKeys();
  }

  /** Applies a commit; `view` is the state after it. Returns whether any node may need an update. */
  commit(changes: readonly Change[], view: View): boolean {
    const before = this.#edition;
    for (const change of changes) {
      if (change.kind !== 'task' || !change.object.attached) continue;
      const endpoint = this.#endpoints.get(change.object.nodeId);
      if (endpoint !== undefined)
        this.#task(endpoint, change.object, view, change.action === 'remove');
    }
    // After the tasks, because a node's remaining tasks are read from the view.
    for (const { kind, action, object } of changes) {
      if (kind === 'node') this.#node(object.id, action === 'remove' ? undefined : object, view);
      if (kind === 'network' && action === 'remove') this.#removed.add(object.id);
    }
    this.#dropRemovedNetworks();
    this.#publishKeys();
    return this.#edition !== before;
  }

  /** Takes a task that its node is about to stop out of DNS and its virtual IPs. Returns whether that is a change. */
  withdraw(nodeId: string, taskId: string, view: View): boolean {
    const endpoint = this.#endpoints.get(nodeId);
    const row = view.tasks.get(taskId);
    if (endpoint === undefined || row?.nodeId !== nodeId || !row.attached) return false;
    const before = this.#edition;
    this.#withdrawn.add(taskId);
    this.#task(endpoint, row, view);
    return this.#edition !== before;
  }

  /** Undoes `withdraw` for a node that reconnects: it may have crashed before it stopped its tasks. */
  reinstate(nodeId: string, view: View): boolean {
    const endpoint = this.#endpoints.get(nodeId);
    if (endpoint === undefined) return false;
    const before = this.#edition;
    for (const row of view.tasks.byNode(nodeId)) {
      if (this.#withdrawn.delete(row.id)) this.#task(endpoint, row, view);
    }
    return this.#edition !== before;
  }

  /**
   * The encoded changes since `known`, and the editions that the node has afterwards. Undefined if nothing has
   * changed, unless this is the node's first message or `always` is set.
   */
  newsFor(
    nodeId: string,
    known: Known | undefined,
    always = false,
  ): { readonly known: Known; readonly message: Uint8Array } | undefined {
    const endpoint = this.#endpoints.get(nodeId);
    const host = endpoint?.host ?? '';
    const networks = [...(this.#networks.get(host) ?? [])];
    const sites = networks.flatMap((id) => this.#newer(id, host, known?.get(id) ?? 0));
    const isSame = networks.length === known?.size && networks.every((id) => known.has(id));
    const hasNewKey = networks.some((id) => this.#keys.editionOf(host) > (known?.get(id) ?? 0));
    if (sites.length === 0 && isSame && !hasNewKey && !always) return undefined;
    const own = endpoint?.key === undefined ? undefined : this.#keys.peerOf(host);
    const head = NetworkChanges.create({ complete: known === undefined, networks });
    return {
      known: new Map(networks.map((id) => [id, this.#edition])),
      message: Buffer.concat([NetworkChanges.encode({ ...head, own }), ...sites]),
    };
  }

  /** Each changed site is encoded as a separate message; protobuf merges concatenated messages. */
  #newer(networkId: string, exceptHost: string, since: number): Uint8Array[] {
    const found: Uint8Array[] = [];
    for (const [id, site] of this.#sites.get(networkId) ?? []) {
      if (id === exceptHost || site.edition <= since) continue;
      const { tasks } = site;
      const attachments = tasks.size > 0 ? this.#attachments.tasks(networkId, id) : [];
      const peer = this.#keys.isOn(id, networkId) ? this.#keys.peerOf(id) : undefined;
      const address = peer?.address ?? site.address;
      site.encoded ??= NetworkChanges.encode(
        NetworkChanges.create({
          machines: [
            {
              networkId,
              id,
              address,
              tasks: [...tasks.values(), ...attachments],
              ...(peer && { wireguard: peer }),
            },
          ],
        }),
      );
      found.push(site.encoded);
    }
    return found;
  }

  /** A host's key is part of each of its sites on encrypted networks. */
  #publishKeys(): void {
    for (const { host, networkIds } of this.#keys.takeChanged(this.#edition + 1)) {
      this.#edition += 1;
      for (const networkId of networkIds) {
        const site = this.#sites.get(networkId)?.get(host);
        if (site === undefined) continue;
        site.edition = this.#edition;
        site.encoded = undefined;
      }
    }
  }

  #node(id: string, node: Node | undefined, view: View): void {
    const before = this.#endpoints.get(id);
    const now = node === undefined ? undefined : endpointOf(node);
    this.#attach(id, now?.host, node);
    const hasMoved =
      before?.host !== now?.host || before?.address !== now?.address || before?.key !== now?.key;
    const isAsHealthy =
      before?.isUnresponsive === now?.isUnresponsive && before?.isEngineDown === now?.isEngineDown;
    if (!hasMoved && isAsHealthy) return;
    const rows = view.tasks.byNode(id).filter(({ attached }) => attached);
    if (before !== undefined && hasMoved)
      for (const row of rows) this.#task(before, row, view, true);
    if (now === undefined) this.#endpoints.delete(id);
    else this.#endpoints.set(id, now);
    if (now !== undefined) this.#keys.update(now);
    if (now !== undefined) for (const row of rows) this.#task(now, row, view);
  }

  #attach(nodeId: string, nodeHost: string | undefined, node: Node | undefined): void {
    for (const { networkId, host } of this.#attachments.set(nodeId, nodeHost, node)) {
      const site = this.#sites.get(networkId)?.get(host);
      if (site === undefined) continue;
      this.#edition += 1;
      site.edition = this.#edition;
      site.encoded = undefined;
    }
  }

  #task(endpoint: Endpoint, row: TaskRow, view: View, isGone = false): void {
    const { id, state, desiredState } = row;
    const isThere = !isGone && state >= TaskState.ASSIGNED && state <= TaskState.RUNNING;
    const healthy =
      isThere && !this.#withdrawn.has(id) && !endpoint.isUnresponsive && getsTraffic(row, view);
    const networks = this.#networks.get(endpoint.host) ?? new Set<string>();
    const known = [...networks].filter((network) => this.#site(network, endpoint).tasks.has(id));
    if (!isThere) {
      this.#withdrawn.delete(id);
      this.#keys.delete(endpoint, id);
      for (const network of known) this.#change(network, endpoint, (tasks) => tasks.delete(id));
      return;
    }
    const lastResort = endpoint.isEngineDown || endpoint.isUnresponsive;
    const abandoned =
      desiredState > TaskState.RUNNING &&
      (endpoint.isUnresponsive || this.#hasFailedOver(row, view));
    const starting = !lastResort && !this.#withdrawn.has(id) && servesWhileStarting(row);
    const isCurrent = (network: string): boolean => {
      const sent = this.#site(network, endpoint).tasks.get(id);
      return (
        sent?.healthy === healthy &&
        sent.lastResort === lastResort &&
        sent.abandoned === abandoned &&
        sent.starting === starting
      );
    };
    if (known.length > 0 && known.every(isCurrent)) return;
    // Read again when its health changes: by then it has a container ID, which is one of its names.
    const task = row.toTask();
    if (known.length === 0) this.#keys.add(endpoint, id, encryptedNetworks(task));
    for (const place of placesBetween(task, endpoint)) {
      const reported = { id, healthy, lastResort, abandoned, starting, places: [place] };
      this.#change(place.networkId, endpoint, (tasks) => tasks.set(id, reported));
    }
  }

  #site(networkId: string, { host, address }: Endpoint): Site {
    const sites = this.#sites.get(networkId) ?? new Map<string, Site>();
    this.#sites.set(networkId, sites);
    const site = sites.get(host) ?? { address, tasks: new Map(), edition: 0, encoded: undefined };
    sites.set(host, site);
    return site;
  }

  #change(networkId: string, endpoint: Endpoint, change: (tasks: Site['tasks']) => void): void {
    const site = this.#site(networkId, endpoint);
    change(site.tasks);
    this.#edition += 1;
    site.address = endpoint.address;
    site.edition = this.#edition;
    site.encoded = undefined;
    const networks = this.#networks.get(endpoint.host) ?? new Set<string>();
    if (site.tasks.size > 0) this.#networks.set(endpoint.host, networks.add(networkId));
    else this.#leave(networkId, endpoint.host, networks);
  }

  #leave(networkId: string, host: string, networks: Set<string>): void {
    networks.delete(networkId);
    if (networks.size === 0) this.#networks.delete(host);
  }

  #dropRemovedNetworks(): void {
    for (const id of this.#removed) {
      const sites = this.#sites.get(id)?.values() ?? [];
      if ([...sites].some(({ tasks }) => tasks.size > 0)) continue;
      this.#sites.delete(id);
      this.#removed.delete(id);
    }
  }
}

function endpointOf(node: Node): Endpoint | undefined {
  const plugins = node.description?.engine?.plugins ?? [];
  const host = plugins.find(({ type }) => type === HOST_PLUGIN)?.name;
  const address = tunnelAddress(node);
  return host === undefined || address === undefined
    ? undefined
    : {
        nodeId: node.id,
        host,
        address,
        key: wireGuardKey(node),
        isUnresponsive: isUnresponsive(node),
        isEngineDown: engineOutageOf(node.description) !== undefined,
        node,
      };
}

const encryptedNetworks = ({ networks }: Task): readonly string[] =>
  networks.flatMap(({ network }) =>
    network !== undefined && isEncrypted(network.spec) && !network.spec.ingress ? [network.id] : [],
  );

/** The task's names and addresses on the networks that its host can tunnel. */
function placesBetween(task: Task, { key, node }: Endpoint): NeighbourTask['places'] {
  const local = key === undefined ? encryptedNetworks(task) : [];
  const places = namedAttachments(task, reportedIdentity(task, node));
  return places.filter(({ networkId }) => !local.includes(networkId));
}
