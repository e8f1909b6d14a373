/** The first phase of a deploy: gets a service's next image to the nodes that will need it (REG10). */
import { CALL_POOLS } from '../../../../shared/model/call-pools.ts';
import {
  constraintSubject,
  constraintTest,
} from '../../../../shared/model/placement/constraints.ts';
import { type Claimant, claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import { hasPlatform, hasRuntime } from '../../../../shared/model/nodes/node-fit.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { RUNTIME_LABEL } from '../../../../shared/model/nodes/plugins.ts';
import { isStopped } from '../../../../shared/model/stopped.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { required } from '../../../../shared/rpc/refusals.ts';
import { containerOf, withContainer } from '../../../../shared/spec/edit.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type {
  FailedPull,
  PullServiceImageRequest,
  PullServiceImageResponse,
} from '../../../../shared/wire/gen/registries.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { pinStoredImage } from '../stored.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { AdvancePulls, Pulled } from './advance-pulls.ts';

/** Further nodes pull when the update reaches them. */
const NODES_MAX = 100;
const NODES_AT_ONCE = 10;

const NOTHING: PullServiceImageResponse = { failures: [], isMissing: false };

export type ServicePullContext = {
  readonly store: { view<T>(read: (view: View) => T): T };
  readonly pulls: AdvancePulls;
  /** The nodes that have the task's data; undefined if it may run anywhere. */
  readonly homesOf: (view: View, task: Claimant) => readonly string[] | undefined;
};

function eligibleNodes(
  view: View,
  { annotations, task: { placement } }: ServiceSpec,
): readonly Node[] {
  const matches = constraintTest(placement?.constraints ?? []);
  const platforms = placement?.platforms ?? [];
  return [...view.nodes.all()].filter((node) => {
    const { engine, platform } = node.description ?? {};
    const facts = { hasPlatform: platform !== undefined, subject: constraintSubject(node) };
    return (
      isAvailable(node) &&
      hasRuntime(engine?.plugins, annotations.labels[RUNTIME_LABEL] ?? '') &&
      matches(node) &&
      hasPlatform(facts, { platforms })
    );
  });
}

function nodesRunning(view: View, serviceId: string): ReadonlySet<string> {
  const ids = new Set<string>();
  for (const { nodeId, state, desiredState } of view.tasks.byService(serviceId))
    if (state <= TaskState.RUNNING && desiredState <= TaskState.COMPLETE) ids.add(nodeId);
  return ids;
}

/** The nodes that run the service or have its data. Without any, one node tries, so that a wrong name is noticed. */
function targetsOf(
  view: View,
  { id, spec }: Pulled,
  eligible: readonly Node[],
  homes: readonly string[] = [],
): readonly Node[] {
  const known = nodesRunning(view, id).union(new Set(homes));
  const targets = eligible.filter((node) => known.has(node.id));
  if (targets.length > 0) return targets.slice(0, NODES_MAX);
  // A node of the same stack probably needs the same layers.
  const stack = stackOf({ spec });
  const isOfStack = (node: Node): boolean =>
    view.tasks
      .byNode(node.id)
      .some(
        (row) =>
          row.state === TaskState.RUNNING &&
          stackOf({ spec: { annotations: row.shared().serviceAnnotations } }) === stack,
      );
  const first = eligible.slice(0, NODES_MAX).find(isOfStack) ?? eligible[0];
  return first === undefined ? [] : [first];
}

function planOf({ homesOf }: ServicePullContext, view: View, wanted: ServiceSpec) {
  if (wanted.task.runtime?.case !== 'container') return undefined;
  if (concurrencyOf(wanted) === 0 || isStopped(wanted)) return undefined;
  const { name } = wanted.annotations;
  const written = containerOf(wanted).image;
  const image = pinStoredImage(view, written) ?? written;
  const stored = view.services.byName(name);
  if (stored !== undefined && containerOf(stored.spec).image === image) return undefined;
  const spec = withContainer(wanted, { image });
  const service = { id: stored?.id ?? name, spec, specVersion: undefined };
  const eligible = eligibleNodes(view, spec);
  const targets = targetsOf(view, service, eligible, homesOf(view, claimantOfSlot(service, 1)));
  return { service, eligible, targets };
}

export class ServicePulls {
  readonly #context: ServicePullContext;
  #calls = 0;

  constructor(context: ServicePullContext) {
    this.#context = context;
  }

  async pull(
    request: PullServiceImageRequest,
    signal: AbortSignal,
  ): Promise<PullServiceImageResponse> {
    const spec = required(request.spec, 'the service spec');
    if (this.#calls >= CALL_POOLS.pulls) {
      const cause = `${CALL_POOLS.pulls} images are being pulled already; try again later`;
      throw new RpcError(Code.RESOURCE_EXHAUSTED, `cannot pull an image in advance: ${cause}`);
    }
    this.#calls += 1;
    try {
      return await this.#pull(spec, signal);
    } finally {
      this.#calls -= 1;
    }
  }

  async #pull(spec: ServiceSpec, signal: AbortSignal): Promise<PullServiceImageResponse> {
    const { store, pulls } = this.#context;
    const plan = store.view((view) => planOf(this.#context, view, spec));
    if (plan === undefined) return NOTHING;
    const { service, eligible, targets } = plan;
    const failures = new Map<string, FailedPull>();
    const queue = targets.filter(({ id }) => pulls.canPull(id));
    const work = async (): Promise<void> => {
      for (let node = queue.shift(); node !== undefined; node = queue.shift()) {
        const error = await this.#pullOn(node.id, service, signal);
        if (error) failures.set(node.id, { node: node.description?.hostname ?? node.id, error });
      }
    };
    await Promise.all(Array.from({ length: NODES_AT_ONCE }, work));
    if (failures.size === 0) return NOTHING;
    // The image may have been built on another node, and be in no registry.
    const others = eligible.map(({ id }) => id).filter((id) => !failures.has(id));
    const isMissing =
      failures.size === targets.length && (await pulls.allLack(others, service, signal));
    return { failures: [...failures.values()], isMissing };
  }

  /** Undefined if the node has not answered: the update then pulls, or finds out why it cannot. */
  async #pullOn(nodeId: string, service: Pulled, signal: AbortSignal): Promise<string | undefined> {
    try {
      // The task itself looks up a tag that the node has.
      return await this.#context.pulls.pull(nodeId, service, signal, true);
    } catch (error) {
      signal.throwIfAborted();
      if (error instanceof RpcError) return undefined;
      throw error;
    }
  }
}
