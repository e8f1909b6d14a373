/** A Skein worker that follows every feed, and whose tasks start and stop at once. */
import { FEED_REQUESTS } from '../../../src/main/network/mesh/feed-requests.ts';
import { BUILD_VERSION } from '../../../src/main/version.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import type { AssignmentsMessage } from '../../../src/shared/wire/gen/dispatcher.ts';
import { Node } from '../../../src/shared/wire/gen/objects.ts';
import { SERVICES } from '../../../src/shared/wire/gen/services.ts';
import { NodeSpecMembership } from '../../../src/shared/wire/gen/specs.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { Codec, Init } from '../../../src/shared/wire/runtime.ts';
import type { World } from '../world.ts';
import type { Manager } from './manager.ts';

const { Dispatcher, Routes, Edge, NodeVolumes, VolumeJobs } = SERVICES;
const HEARTBEAT_MS = 5000;

type Method<In, Out> = { path: string; request: Codec<In>; response: Codec<Out> };

export class Worker {
  readonly id: string;
  readonly #address: string;
  readonly #world: World;
  readonly #manager: Manager;
  #session = new AbortController();

  constructor(number: number, world: World, manager: Manager) {
    this.id = world.env(Date.now).newId();
    this.#address = `198.18.${number >> 7}.${1 + (number % 128)}`;
    this.#world = world;
    this.#manager = manager;
  }

  async join(): Promise<void> {
    const node = Node.create({ id: this.id, spec: { membership: NodeSpecMembership.ACCEPTED } });
    await this.#manager.stage.store.update((tx) => tx.nodes.create(node));
    this.connect();
  }

  connect(): void {
    this.#session = new AbortController();
    const plugins = [
      { type: 'Network', name: 'overlay' },
      { type: FACTS.runtime, name: 'docker' },
      { type: FACTS.version, name: BUILD_VERSION },
      { type: FACTS.host, name: `engine-${this.id}` },
      { type: FACTS.hostMtu, name: '1500' },
      { type: FACTS.tunnel, name: 'vxlan' },
      { type: FACTS.mesh, name: `${this.#address}:7947` },
      { type: FACTS.virtualIp, name: 'nftables' },
    ];
    const description = { hostname: this.id, engine: { plugins } };
    let isOpen = false;
    this.#call(Dispatcher.Session, { description }, ({ sessionId }) => {
      if (!isOpen) this.#follow(sessionId);
      isOpen = true;
    });
  }

  disconnect(): void {
    this.#session.abort();
  }

  #follow(sessionId: string): void {
    const beat = (): void => this.#call(Dispatcher.Heartbeat, { sessionId });
    this.#session.signal.addEventListener(
      'abort',
      this.#world.time.turns.every(HEARTBEAT_MS, beat),
    );
    this.#call(Dispatcher.Assignments, { sessionId }, (message) => this.#obey(sessionId, message));
    this.#call(Routes.Watch, FEED_REQUESTS.Watch);
    this.#call(Routes.WatchNeighbours, FEED_REQUESTS.WatchNeighbours);
    this.#call(Routes.WatchNetworks, FEED_REQUESTS.WatchNetworks);
    this.#call(Edge.Watch, { listens: true });
    this.#call(NodeVolumes.WatchOrders, {});
    this.#call(VolumeJobs.WatchJobs, {});
    this.#call(NodeVolumes.Report, {});
    this.#call(Routes.Report, {});
  }

  #obey(sessionId: string, { changes }: AssignmentsMessage): void {
    const updates = changes.flatMap(({ assignment }) => {
      if (assignment?.item?.case !== 'task') return [];
      const { id, desiredState, status } = assignment.item.value;
      const state = desiredState > TaskState.SHUTDOWN ? TaskState.SHUTDOWN : desiredState;
      return state > status.state ? [{ taskId: id, status: { state } }] : [];
    });
    if (updates.length > 0) this.#call(Dispatcher.UpdateTaskStatus, { sessionId, updates });
  }

  /** A response is decoded only for a listener. */
  #call<In, Out>(method: Method<In, Out>, init: Init<In>, listener?: (out: Out) => void): void {
    const { signal } = this.#session;
    const { path } = method;
    const request = method.request.encode(method.request.create(init));
    const onResponse = (bytes: Uint8Array): void => listener?.(method.response.decode(bytes));
    this.#world.after(1, () => {
      if (signal.aborted) return;
      this.#manager
        .call({ nodeId: this.id, path, request, signal, onResponse })
        .catch((error: unknown) => {
          if (!signal.aborted) this.#world.fail(error);
        });
    });
  }
}
