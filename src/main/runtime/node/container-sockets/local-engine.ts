/** Labels the Docker Engine on this manager's host, if that engine is a node of the cluster (SOCK5). */
import { setTimeout as sleep } from 'node:timers/promises';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import {
  type LocalManager,
  localManagerOf,
  withLocalManager,
} from '../../../../shared/model/nodes/local-manager.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { NodeSpec } from '../../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import type { Log } from '../../../log.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import type { EngineInfo } from '../../../base/kit/engine-info.ts';

const PERIOD_MS = 2000;
/** An engine's `/info` is costly, and its node ID rarely changes. */
const ROUNDS_PER_INSPECTION = 5;

export type LocalEngineOptions = {
  /** This manager's node. */
  readonly nodeId: string;
  readonly store: Pick<Store, 'view'>;
  /** Through the control API, which refuses the labels until the leader and all Skein managers know them. */
  readonly updateNode: (node: Node, spec: NodeSpec) => Promise<unknown>;
  /** Undefined if this manager does not serve Docker's API. */
  readonly inspect: ((signal: AbortSignal) => Promise<EngineInfo>) | undefined;
  readonly socketDirectory: () => Promise<string | undefined>;
  readonly log: Log;
};

export class LocalEngine {
  readonly #options: LocalEngineOptions;
  readonly #stopping = new AbortController();
  #running: Promise<void> | undefined;
  /** The last answer. An engine that stops responding keeps its labels, and so its tasks. */
  #info: EngineInfo | undefined;
  #rounds = 0;
  #engines: { readonly edition: object; readonly nodes: readonly Node[] } | undefined;

  constructor(options: LocalEngineOptions) {
    this.#options = options;
  }

  start(): void {
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  /**
   * Stops, and removes the labels of this manager and of former ones: it leaves, and may be the last Skein
   * manager. Never rejects.
   */
  async withdraw(): Promise<void> {
    const { nodeId, log } = this.#options;
    await this.stop();
    for (const node of this.#engineNodes()) {
      const owner = localManagerOf(node.spec)?.nodeId;
      if (owner === undefined || (owner !== nodeId && this.#isManager(owner))) continue;
      await this.#label(node, undefined).catch((error: unknown) =>
        log.warn({ error, node: node.id }, 'cannot remove the labels of the local Docker Engine'),
      );
    }
  }

  /** Makes one pass. It also removes the labels of nodes that are no longer managers. */
  async reconcile(): Promise<void> {
    const engines = this.#engineNodes();
    if (engines.length === 0) return;
    await this.#inspect();
    for (const node of engines) {
      const wanted = await this.#wanted(node);
      if (!deepEqual(wanted, localManagerOf(node.spec))) await this.#label(node, wanted);
    }
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      await this.reconcile().catch((error: unknown) =>
        this.#options.log.debug({ error }, 'cannot label the local Docker Engine; retrying'),
      );
      await sleep(PERIOD_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  #engineNodes(): readonly Node[] {
    return this.#options.store.view(({ nodes }) => {
      if (this.#engines?.edition !== nodes.edition) {
        this.#engines = { edition: nodes.edition, nodes: [...nodes.all()].filter(isEngineNode) };
      }
      return this.#engines.nodes;
    });
  }

  async #inspect(): Promise<void> {
    const { inspect, log } = this.#options;
    this.#rounds += 1;
    if (this.#info !== undefined && this.#rounds % ROUNDS_PER_INSPECTION !== 0) return;
    try {
      const info = await inspect?.(this.#stopping.signal);
      // An engine that is starting or locked reports no node ID.
      if (info?.nodeId !== '' || this.#info === undefined) this.#info = info;
    } catch (error) {
      log.debug({ error }, 'cannot inspect the Docker Engine');
    }
  }

  #isManager(id: string): boolean {
    return this.#options.store.view(({ nodes }) => nodes.get(id)?.role === NodeRole.MANAGER);
  }

  async #wanted(node: Node): Promise<LocalManager | undefined> {
    const { nodeId, inspect, socketDirectory } = this.#options;
    const labelled = localManagerOf(node.spec);
    const current = labelled && this.#isManager(labelled.nodeId) ? labelled : undefined;
    const info = this.#info;
    const isOthers = current !== undefined && current.nodeId !== nodeId;
    if (isOthers || !this.#isManager(nodeId)) return current;
    if (inspect === undefined) return current && { nodeId, sockets: undefined };
    if (info === undefined || info.nodeId === '') return current;
    if (info.nodeId !== node.id) return undefined;
    return { nodeId, sockets: info.sharesFiles ? await socketDirectory() : undefined };
  }

  async #label(node: Node, manager: LocalManager | undefined): Promise<void> {
    await this.#options.updateNode(node, withLocalManager(node.spec, manager));
  }
}
