/** The leader's `Companions` service. It keeps them in memory; they connect again to the next leader. */
import { COMPANION } from '../../../shared/model/nodes/companion.ts';
import { companionAddress, isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { ANY_ROUTE } from '../../../shared/model/routes/http-routes.ts';
import { routedPorts } from '../../../shared/model/routes/routed-ports.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import {
  type Companion,
  CompanionUpdate,
  type ConnectCompanionRequest,
} from '../../../shared/wire/gen/companions.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskSpec } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { Feed, type FeedStream } from '../../cluster/link/feed.ts';
import { VERSION } from '../../cluster/link/hello.ts';
import { nodeName } from '../../cluster/link/no-link.ts';
import { implement, type Implementation, type Sink } from '../../cluster/rpc/service.ts';
import type { Change, Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

/** An engine stops a task two seconds after it has learned to, so this must be well below that. */
const GATHER_MS = 50;

const INSTANCE = /^[\w-]{1,64}$/;

export type CompanionsOptions = {
  readonly store: Pick<Store, 'view' | 'watch'>;
  /** Called with 0 when a node's companion has gone. */
  readonly onMeshPort: (nodeId: string, port: number) => void;
};

type Connected = ConnectCompanionRequest &
  FeedStream<CompanionUpdate> & {
    readonly key: string;
    readonly changedTasks: Set<string>;
    readonly sentRevoked: Set<string>;
    isFirstUpdate: boolean;
    isToRemove: boolean;
    areRoutesStale: boolean;
  };

/** What a companion needs of a task. The rest can be large, and has credentials. */
function brief(task: Task): Task {
  const { runtime, resources } = task.spec;
  const image = runtime?.case === 'container' ? runtime.value.image : undefined;
  const spec = TaskSpec.create({
    resources,
    runtime: image === undefined ? undefined : { case: 'container', value: { image } },
  });
  return { ...task, spec, networks: [] };
}

export class Companions {
  readonly implementation: Implementation;
  readonly #options: CompanionsOptions;
  readonly #feed = new Feed<CompanionUpdate, Connected>(() => GATHER_MS);

  constructor(options: CompanionsOptions) {
    this.#options = options;
    this.implementation = implement('Companions', {
      Connect: (request, { nodeId }, sink) => this.#serve(nodeId, request, sink),
      ListCompanions: () => ({ companions: this.#list() }),
      RemoveCompanion: ({ nodeId }) => (this.#remove(nodeId), {}),
    });
  }

  start(): void {
    const unwatch = this.#options.store.watch(({ changes }) => {
      if (this.#feed.size > 0) for (const change of changes) this.#onChange(change);
    });
    this.#feed.start(unwatch);
  }

  stop(): void {
    this.#feed.stop();
  }

  /** Undefined if the node has no connected companion. */
  servesImages(nodeId: string): boolean | undefined {
    return this.#feed.get(nodeId)?.servesImages;
  }

  /** Undefined if the node has no connected companion. */
  versionOf(nodeId: string): string | undefined {
    return this.#feed.get(nodeId)?.version;
  }

  #onChange({ kind, action, object }: Change): void {
    if (kind === 'task') {
      this.#feed.get(object.nodeId)?.changedTasks.add(object.id);
      this.#feed.wake(object.nodeId);
    } else if (kind === 'service') {
      for (const companion of this.#feed.streams()) companion.areRoutesStale = true;
      this.#feed.wakeAll();
    } else if (kind === 'cluster') {
      this.#feed.wakeAll();
    } else if (kind === 'node' && action === 'remove') {
      const removed = new RpcError(Code.PERMISSION_DENIED, 'the node was removed from the cluster');
      this.#feed.end(object.id, removed);
    }
  }

  #view<T>(read: (view: View) => T): T {
    this.#feed.requireLeader();
    return this.#options.store.view(read);
  }

  #admit(nodeId: string, request: ConnectCompanionRequest): void {
    const { version, instance, meshPort } = request;
    if (!VERSION.test(version) || !INSTANCE.test(instance) || meshPort > 65_535) {
      throw new RpcError(Code.INVALID_ARGUMENT, 'invalid version, instance or port');
    }
    const node = this.#view((view) => view.nodes.get(nodeId));
    const name = nodeName(nodeId, node);
    if (node === undefined || !isEngineNode(node)) {
      throw new RpcError(Code.FAILED_PRECONDITION, `node ${name} is not known as a Docker Engine`);
    }
    const first = this.#feed.get(nodeId);
    if (first !== undefined && first.instance !== instance) {
      const text = `node ${name} already has a companion (Skein ${first.version}); stop one of the two`;
      throw new RpcError(Code.ALREADY_EXISTS, text);
    }
  }

  async #serve(
    nodeId: string,
    request: ConnectCompanionRequest,
    sink: Sink<CompanionUpdate>,
  ): Promise<void> {
    this.#admit(nodeId, request);
    const companion: Connected = {
      ...request,
      key: nodeId,
      changedTasks: new Set(),
      sentRevoked: new Set(),
      isFirstUpdate: true,
      isToRemove: false,
      areRoutesStale: true,
      next: () => [this.#view((view) => updateFor(view, companion))],
      onOpen: () => this.#options.onMeshPort(nodeId, request.meshPort),
      onClose: () => this.#options.onMeshPort(nodeId, 0),
    };
    using _ = setInterval(() => this.#feed.wake(nodeId), COMPANION.heartbeatMs);
    await this.#feed.serve(sink, companion);
  }

  /** The stream of a host that lost power stays open for a while, so nodes that are down are left out. */
  #list(): Companion[] {
    return this.#view((view) =>
      this.#feed.streams().flatMap(({ key: nodeId, version, meshPort, removable }) => {
        const node = view.nodes.get(nodeId);
        if (node === undefined || node.status.state === NodeStatusState.DOWN) return [];
        return { nodeId, version, removable, meshAddress: companionAddress(node, meshPort) };
      }),
    );
  }

  #remove(nodeId: string): void {
    const name = this.#view((view) => nodeName(nodeId, view.nodes.get(nodeId)));
    const companion = this.#feed.get(nodeId);
    if (companion === undefined) {
      throw new RpcError(Code.NOT_FOUND, `node ${name} has no connected companion`);
    }
    if (!companion.removable) {
      throw new RpcError(
        Code.FAILED_PRECONDITION,
        `the companion of node ${name} was started by hand; stop it on that host, e.g. with "systemctl disable --now ${COMPANION.name}"`,
      );
    }
    companion.isToRemove = true;
    this.#feed.wake(nodeId);
  }
}

const routedServices = (view: View) =>
  view.services.find('route', ANY_ROUTE).map(({ id, spec }) => ({
    id,
    ports: routedPorts(spec.annotations.labels).map((target) => ({ target })),
  }));

/** Returns the changes that the companion has not received, and marks them as sent. */
function updateFor(view: View, companion: Connected): CompanionUpdate {
  const { key, changedTasks, sentRevoked, isFirstUpdate: complete, isToRemove: remove } = companion;
  const ids = [...changedTasks];
  changedTasks.clear();
  companion.isFirstUpdate = false;
  companion.isToRemove = false;
  const routed = companion.areRoutesStale ? { services: routedServices(view) } : undefined;
  companion.areRoutesStale = false;
  const rows = complete ? view.tasks.byNode(key) : ids.flatMap((id) => view.tasks.get(id) ?? []);
  const revokedNodes = [...view.clusters.all()]
    .flatMap(({ blacklistedCertificates }) => Object.keys(blacklistedCertificates))
    .filter((id) => !sentRevoked.has(id));
  for (const id of revokedNodes) sentRevoked.add(id);
  return CompanionUpdate.create({
    complete,
    tasks: rows.map((row) => brief(row.toTask())),
    removedTasks: ids.filter((id) => view.tasks.get(id) === undefined),
    revokedNodes,
    remove,
    routed,
  });
}
