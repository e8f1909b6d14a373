/** Collects the entry nodes' samples of responses (EDG66). */
import { SAMPLES } from '../../shared/model/response-samples.ts';
import type { ServiceSamples } from '../../shared/wire/gen/edge.ts';
import type { NodeLinks } from '../link/node-links.ts';

const TIMEOUT_MS = 3000;

/** Leaves out older nodes, and those that do not respond, which have problems of their own. */
export async function responseSamples(
  links: Pick<NodeLinks, 'askAll'>,
  nodeIds: readonly string[],
  serviceIds: readonly string[],
): Promise<ServiceSamples[]> {
  const { answers } = await links.askAll(
    nodeIds,
    'NodeEdge',
    (node, options) => node.GetResponseSamples({ serviceIds }, options),
    { timeoutMs: TIMEOUT_MS },
  );
  return [...answers.values()]
    .flatMap(({ services }) => services)
    .map(({ serviceId, samples, abandoned, onceGoodPaths }) => ({
      serviceId,
      samples: samples.slice(0, SAMPLES.periods * SAMPLES.perPeriod),
      abandoned: abandoned.slice(0, SAMPLES.periods * SAMPLES.perPeriod),
      onceGoodPaths: onceGoodPaths.slice(0, SAMPLES.goodPaths),
    }));
}
