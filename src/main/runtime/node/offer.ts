/** What a node offers beside what its machine has: the operator's labels and resources. */
import { memoryLimitBytes } from '../../../shared/host/memory-budget.ts';
import type { ExecutorChoice } from '../../../shared/lanes/tasks.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';
import type { Refusable } from '../../../shared/model/placement/host-refusals.ts';
import type { GenericResource, NodeDescription } from '../../../shared/wire/gen/types.ts';
import type { AgentControllers } from '../../orchestration/agent/agent.ts';

export type NodeOffer = {
  /** Engine labels, for constraints on `engine.labels`. */
  readonly labels: Readonly<Record<string, string>>;
  readonly generic: readonly GenericResource[];
  /** Instead of what the machine has. */
  readonly nanoCpus?: number | undefined;
  readonly memoryBytes?: number | undefined;
  /** Tasks that the node does not run. */
  readonly refused?: readonly Refusable[];
};

/** The executor, set up to enforce the offer's refusals. @throws if it cannot */
export function withRefusals(
  executor: ExecutorChoice,
  offer: NodeOffer | undefined,
): ExecutorChoice {
  const refused = offer?.refused ?? [];
  if (refused.length === 0) return executor;
  if (executor.kind !== 'process') return { ...executor, refused };
  throw new Error(
    'cannot enforce --refuse: the process executor runs every task directly on the host; ' +
      'use --executor docker, or remove --refuse',
  );
}

/** The description with the offer in it; the offer's labels stand above the machine's. */
export function described(description: NodeDescription, offer: NodeOffer): NodeDescription {
  const { resources, engine } = description;
  const { nanoCpus, memoryBytes, generic, labels } = offer;
  return {
    ...description,
    resources: {
      nanoCpus: nanoCpus ?? resources?.nanoCpus ?? 0,
      memoryBytes: memoryBytes ?? resources?.memoryBytes ?? 0,
      generic: [...(resources?.generic ?? []), ...generic],
    },
    engine: {
      engineVersion: engine?.engineVersion ?? '',
      plugins: engine?.plugins ?? [],
      labels: { ...engine?.labels, ...labels },
    },
  };
}

/** The same controllers, which describe the node with its offer and Skein's own memory limit. */
export function withOffer(controllers: AgentControllers, offer: NodeOffer): AgentControllers {
  const labels = { [LABELS.memoryLimit.key]: String(memoryLimitBytes()), ...offer.labels };
  return {
    assign: (tasks) => controllers.assign(tasks),
    remove: (ids) => controllers.remove(ids),
    changeSecrets: (...change) => controllers.changeSecrets(...change),
    changeConfigs: (...change) => controllers.changeConfigs(...change),
    replaceDependencies: (...all) => controllers.replaceDependencies(...all),
    logs: (...request) => controllers.logs(...request),
    describe: async () => described(await controllers.describe(), { ...offer, labels }),
  };
}
