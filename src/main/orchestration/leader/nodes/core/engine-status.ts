/** The status and description of a connected node, which depend on whether its Docker Engine is up. */
import {
  engineOutageOf,
  isDiskFailurePlugin,
  isOutagePlugin,
  outageMessage,
} from '../../../../../shared/model/nodes/engine-outage.ts';
import { isGivenUp } from '../../../../../shared/model/nodes/node-status.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { type NodeDescription, NodeStatusState } from '../../../../../shared/wire/gen/types.ts';

const { READY, UNKNOWN, DOWN } = NodeStatusState;

/**
 * The node as it is stored after it described itself. Without its engine it is UNKNOWN, which keeps its tasks
 * and gets no new ones, and after the grace period DOWN. A node that was given up already stays DOWN.
 *
 * @param isAlone no other node can run tasks, so giving this one up would only stop containers that may be healthy
 * @param message the status message if the node is READY
 */
export function describedNode(
  node: Node,
  given: NodeDescription | undefined,
  isAlone: boolean,
  message = '',
): Node {
  const description = completed(given ?? node.description, node.description);
  const outage = engineOutageOf(description);
  const { addr } = node.status;
  if (outage === undefined) {
    return { ...node, description, status: { state: READY, message, addr } };
  }
  const isLost = outage.isLost && (!isAlone || outage.isDisk === true);
  const state = isLost || isGivenUp(node) ? DOWN : UNKNOWN;
  return { ...node, description, status: { state, message: outageMessage(outage), addr } };
}

/**
 * A node that started without its engine does not know the engine's labels, resources and plugins. The stored
 * ones are kept: otherwise tasks that depend on them would be evicted.
 */
function completed(
  given: NodeDescription | undefined,
  stored: NodeDescription | undefined,
): NodeDescription | undefined {
  const isPartial = given?.engine?.engineVersion === '' && engineOutageOf(given) !== undefined;
  if (!isPartial || given.engine === undefined || stored?.engine === undefined) return given;
  const types = new Set(given.engine.plugins.map(({ type }) => type));
  const kept = stored.engine.plugins.filter(
    (one) => !types.has(one.type) && !isOutagePlugin(one) && !isDiskFailurePlugin(one),
  );
  return {
    ...given,
    platform: stored.platform,
    resources: stored.resources,
    engine: {
      engineVersion: stored.engine.engineVersion,
      labels: { ...stored.engine.labels, ...given.engine.labels },
      plugins: [...kept, ...given.engine.plugins],
    },
  };
}

/** Whether a node is DOWN because of its engine, which remains true when the leader changes. */
export const isDownForEngine = ({ status, description }: Node): boolean =>
  status.state === DOWN && engineOutageOf(description) !== undefined;

/** Whether a node has lost its engine, and is DOWN as soon as another node can run tasks (OUT3). */
export const isKeptWithoutEngine = ({ status, description }: Node): boolean =>
  status.state === UNKNOWN && engineOutageOf(description)?.isLost === true;
