/** A node's part in giving containers the Docker API: its sockets, and the labels of the engine on its host. */
import { existsSync } from 'node:fs';
import {
  type ApiSocketMode,
  NO_MANAGER,
  type SocketOffer,
} from '../../../../shared/model/tasks/docker-socket.ts';
import type { Component } from '../../../base/kit/components.ts';
import type { Log } from '../../../log.ts';
import type { Manager } from '../../manager/manager.ts';
import { Channel } from '../../../cluster/rpc/client.ts';
import type { DockerApi } from '../http/docker-api.ts';
import type { ManagerSettings } from '../manager-part.ts';
import { ContainerSockets, type SocketPlace } from './container-sockets.ts';
import { engineInfo } from '../../../base/kit/engine-info.ts';
import { LocalEngine, type LocalEngineOptions } from './local-engine.ts';

export type NodeSocketsOptions = SocketPlace & {
  readonly dockerApi: DockerApi | undefined;
  readonly settings: ManagerSettings;
  readonly log: Log;
};

const CALL = { timeoutMs: 5000 } as const;

export class NodeSockets implements Component {
  readonly name = 'container sockets';
  /** Whether the node's role in the cluster is manager. Tasks can arrive before its manager has started. */
  isMeantToManage = false;
  readonly #options: NodeSocketsOptions;
  readonly #sockets: ContainerSockets | undefined;
  #localEngine: LocalEngine | undefined;
  #isStopped = false;
  #stopping: Promise<unknown> | undefined;

  constructor(options: NodeSocketsOptions) {
    this.#options = options;
    const { dockerApi } = options;
    this.#sockets =
      dockerApi &&
      new ContainerSockets({
        ...options,
        listen: (path, mode) => dockerApi.listen(path, mode),
        engineSocket: () => this.#engineSocket(dockerApi),
      });
  }

  async start(): Promise<void> {
    await this.#sockets?.start();
  }

  async stop(): Promise<void> {
    this.setManager(undefined);
    this.#isStopped = true;
    await this.#stopping;
    await this.#sockets?.stop();
  }

  /** The node's manager has started, or is about to stop. */
  setManager(manager: Manager | undefined): void {
    if (this.#isStopped) return;
    const { nodeId, dockerApi, log } = this.#options;
    this.#stopping = Promise.all([this.#stopping, this.#localEngine?.stop()]);
    this.#localEngine =
      manager &&
      new LocalEngine({
        nodeId,
        store: manager.store,
        updateNode: this.#updateNode,
        inspect: dockerApi && ((signal) => engineInfo(this.#engineSocket(dockerApi), signal)),
        socketDirectory: async () => this.#sockets?.mountedDirectory(),
        log,
      });
    this.#localEngine?.start();
  }

  /** The socket for a task of this node. Never rejects. */
  async offer(mode: ApiSocketMode): Promise<SocketOffer> {
    if (this.#sockets === undefined) {
      return { kind: 'none', reason: 'this node runs with --listen-docker-api none' };
    }
    if (this.#localEngine === undefined)
      return this.isMeantToManage ? { kind: 'later' } : NO_MANAGER;
    const offer = await this.#sockets.offer(mode);
    if (offer.kind === 'none') {
      this.#options.log.warn({}, `cannot serve Docker's API to a container: ${offer.reason}`);
    }
    return offer;
  }

  /** The node is about to leave its cluster. Never rejects. */
  async withdraw(): Promise<void> {
    await this.#localEngine?.withdraw();
  }

  /** The Docker CLI's current context may name this node's own socket. */
  #engineSocket({ engineSockets }: DockerApi): string {
    const own = this.#options.settings.dockerApi?.socket;
    return engineSockets.find((path) => path !== own && existsSync(path)) ?? '';
  }

  readonly #updateNode: LocalEngineOptions['updateNode'] = async ({ id, meta }, spec) => {
    using channel = new Channel({ to: 'socket', path: this.#options.settings.controlSocket });
    const request = { nodeId: id, nodeVersion: meta.version, spec };
    await channel.service('Control').UpdateNode(request, CALL);
  };
}
