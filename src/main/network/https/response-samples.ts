/** Collects the entry nodes' records of responses (EDG66, EDG90). */
import { FAILING, SAMPLES } from '../../../shared/model/monitoring/response-samples.ts';
import type { GetResponseSamplesRequest, ServiceSamples } from '../../../shared/wire/gen/edge.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';

/** A deploy waits for this too. */
const TIMEOUT_MS = 1500;
const NAME = /^[A-Z*]{1,16} [\w./*-]{1,150}$/;

/** Leaves out nodes that do not respond, which have problems of their own. */
export async function responseSamples(
  links: Pick<NodeLinks, 'askAll'>,
  nodeIds: readonly string[],
  wanted: GetResponseSamplesRequest,
): Promise<ServiceSamples[]> {
  const ask = async (ids: readonly string[], request: GetResponseSamplesRequest) => {
    const { answers } = await links.askAll(
      ids,
      'NodeEdge',
      (node, options) => node.GetResponseSamples(request, options),
      { timeoutMs: TIMEOUT_MS },
    );
    const parts = [...answers.values()]
      .flatMap(({ services }) => services)
      .map((part) => ({
        ...part,
        samples: part.samples.slice(0, SAMPLES.periods * SAMPLES.perPeriod),
        abandoned: part.abandoned.slice(0, SAMPLES.periods * SAMPLES.perPeriod),
        requests: part.requests
          .slice(0, FAILING.reported + request.names.length)
          .filter(({ name }) => NAME.test(name)),
      }));
    return { parts, answered: [...answers.keys()] };
  };
  const { parts, answered } = await ask(nodeIds, wanted);
  if (answered.length < 2 || parts.length === 0) return parts;
  // What has failed on one node may have worked on another.
  const serviceIds = [...new Set(parts.map(({ serviceId }) => serviceId))];
  const names = [...new Set(parts.flatMap(({ requests }) => requests.map(({ name }) => name)))];
  return (await ask(answered, { serviceIds, names })).parts;
}
