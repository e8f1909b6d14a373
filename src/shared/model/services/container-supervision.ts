/**
 * Which nodes supervise containers as Compose's defaults need: they apply `start_timeout` to health checks, resolve a
 * starting task's own name, report its process, and tell `docker stop` from an exit.
 */
import type { Node } from '../../wire/gen/objects.ts';
import { isEngineNode } from '../nodes/engines.ts';
import { JOIN_LABEL } from '../tasks/host-access.ts';
import { runsContainers } from '../data/host-paths.ts';

type Described = Pick<Node, 'description'>;

/** These abilities came in the same version as joined namespaces. */
export const supervisesFully = (node: Described): boolean =>
  node.description?.engine?.labels[JOIN_LABEL] !== undefined;

/** A Docker Engine node, or a worker that uses Docker and does not announce that it supervises fully. */
export const supervisesPartly = (node: Described): boolean =>
  isEngineNode(node) || (runsContainers(node) && !supervisesFully(node));
