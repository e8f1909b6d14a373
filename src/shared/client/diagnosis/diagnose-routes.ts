/** Whether a service whose tasks run also responds on its routes. */
import { awaitedPorts } from '../../model/readiness.ts';
import { Code, RpcError } from '../../rpc/errors.ts';
import type { BrokenRequest, RouteCheck } from '../../wire/gen/edge.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { Cluster } from '../cluster.ts';
import { type Diagnosis, serviceObject, skeinCommand } from './diagnosis.ts';
import { isGone } from '../outage.ts';

/** `check` is absent if the request could not be made. */
export type RouteFinding = { readonly diagnosis: Diagnosis; readonly check?: RouteCheck };

export type RouteReport = {
  /** One for each route that answers 5xx, those that reach no task first. */
  readonly findings: readonly RouteFinding[];
  readonly brokenRequests: readonly BrokenRequest[];
};

const NOTHING: RouteReport = { findings: [], brokenRequests: [] };

/** What was requested, for a sentence. */
export const checkedText = ({ route, redirectedTo }: RouteCheck): string =>
  redirectedTo ? `${route}, redirected to ${redirectedTo},` : route;

const isUnreachable = ({ status, error }: RouteCheck): boolean =>
  error !== '' && (status === 502 || status === 503);

export async function diagnoseRoutes(
  { edge }: Pick<Cluster, 'edge'>,
  service: Service,
  signal?: AbortSignal,
): Promise<RouteReport> {
  if (awaitedPorts(service.spec.annotations.labels).length === 0) return NOTHING;
  const object = serviceObject(service);
  const command = skeinCommand('logs', object.name);
  try {
    const { checks, node, brokenRequests } = await edge.ListRouteChecks(
      { serviceId: service.id, withVisits: true },
      signal && { signal },
    );
    const findings = checks
      .filter(({ status }) => status >= 500)
      .toSorted((a, b) => Number(isUnreachable(b)) - Number(isUnreachable(a)))
      .map((check): RouteFinding => {
        const from =
          check.error === '' ? 'the application' : `the proxy on node ${node}: ${check.error}`;
        const message = `a request for ${checkedText(check)} got ${check.status} from ${from}`;
        const code = isUnreachable(check) ? 'route-unreachable' : 'route-unconfirmed';
        return { check, diagnosis: { code, object, message, command } };
      });
    return { findings, brokenRequests };
  } catch (error) {
    if (isGone(error) || !(error instanceof RpcError) || signal?.aborted === true) throw error;
    if (error.code === Code.UNIMPLEMENTED) return NOTHING;
    const message = `cannot check its routes: ${error.message}`;
    return {
      findings: [{ diagnosis: { code: 'route-unconfirmed', object, message, command } }],
      brokenRequests: [],
    };
  }
}
