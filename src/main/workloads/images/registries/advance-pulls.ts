/** Has nodes pull an image before a task needs it, and remembers that they will need it (REG9). */
import {
  PULL_LABEL,
  preferringLocal,
  pullPolicyOf,
} from '../../../../shared/model/images/pull-policy.ts';
import { type Service, Task } from '../../../../shared/wire/gen/objects.ts';
import type { RegistriesContext } from './context.ts';
import { withLoginOfImage } from './stored.ts';

const PULL_TIMEOUT_MS = 30 * 60_000;
const CHECK_TIMEOUT_MS = 5000;
/** From the start of a pull until the update has reached the node, which may be after a long migration. */
const NEEDED_MS = 6 * 3_600_000;
/** For each node. */
const REMEMBERED_MAX = 200;
/** Of a node's error text. */
const ERROR_MAX = 1000;

export type Pulled = Pick<Service, 'id' | 'spec' | 'specVersion'>;

type Needed = { readonly task: Task; readonly untilMs: number };

/** The parts of a task that a pull depends on. */
function taskOf({ id, spec, specVersion }: Pulled, prefersLocal = false): Task {
  const { runtime } = spec.task;
  const { image = '', pullOptions } = runtime?.case === 'container' ? runtime.value : {};
  const pull = pullPolicyOf(
    (prefersLocal ? preferringLocal(spec.annotations) : spec.annotations).labels,
  );
  return Task.create({
    serviceId: id,
    specVersion,
    serviceAnnotations: { labels: pull === undefined ? {} : { [PULL_LABEL]: pull } },
    spec: { runtime: { case: 'container', value: { image, pullOptions } } },
  });
}

export class AdvancePulls {
  readonly #context: Pick<RegistriesContext, 'store' | 'links' | 'env'>;
  /** By node ID and service ID, oldest first. A new leader starts without them, and an update then pulls again if it must. */
  readonly #needed = new Map<string, Map<string, Needed>>();

  constructor(context: Pick<RegistriesContext, 'store' | 'links' | 'env'>) {
    this.#context = context;
  }

  /** False for a node that is disconnected, older or a Docker Engine, or that runs no containers. */
  canPull(nodeId: string): boolean {
    return this.#context.links.get(nodeId)?.services.includes('ImagePulls') === true;
  }

  /**
   * Resolves with why the node lacks the image; empty if it has it.
   *
   * @param prefersLocal whether a tag that the node has is left as it is
   * @throws RpcError if the node has not answered
   */
  async pull(
    nodeId: string,
    service: Pulled,
    signal: AbortSignal,
    prefersLocal = false,
  ): Promise<string> {
    const { store, links } = this.#context;
    const client = links.client(nodeId, 'ImagePulls');
    const plain = taskOf(service, prefersLocal);
    this.#remember(nodeId, plain);
    const task = store.view((view) => withLoginOfImage(view, plain));
    const options = { timeoutMs: PULL_TIMEOUT_MS, signal: AbortSignal.any([signal]) };
    return (await client.PullImage({ task }, options)).error.slice(0, ERROR_MAX);
  }

  /** Whether all of these nodes answer that they lack the image. */
  async allLack(
    nodeIds: readonly string[],
    service: Pulled,
    signal: AbortSignal,
  ): Promise<boolean> {
    const request = { task: taskOf(service), checkOnly: true };
    const { answers, silent } = await this.#context.links.askAll(
      nodeIds,
      'ImagePulls',
      (client, options) => client.PullImage(request, options),
      { timeoutMs: CHECK_TIMEOUT_MS, signal },
    );
    return silent.size === 0 && answers.values().every(({ error }) => error !== '');
  }

  /** The tasks for which the node was recently told to pull. */
  comingTo(nodeId: string): readonly Task[] {
    const nowMs = this.#context.env.nowMs();
    const all = [...(this.#needed.get(nodeId)?.values() ?? [])];
    return all.filter(({ untilMs }) => untilMs > nowMs).map(({ task }) => task);
  }

  #remember(nodeId: string, task: Task): void {
    const { env, store } = this.#context;
    if (!this.#needed.has(nodeId)) {
      for (const id of this.#needed.keys())
        if (store.view((view) => view.nodes.get(id)) === undefined) this.#needed.delete(id);
    }
    const ofNode = this.#needed.getOrInsertComputed(nodeId, () => new Map());
    // A later pull for the same service replaces the earlier one.
    ofNode.delete(task.serviceId);
    ofNode.set(task.serviceId, { task, untilMs: env.nowMs() + NEEDED_MS });
    const [oldest = ''] = ofNode.keys();
    if (ofNode.size > REMEMBERED_MAX) ofNode.delete(oldest);
  }
}
